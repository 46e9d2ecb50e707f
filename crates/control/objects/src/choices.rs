//! Random choices that stay the same when a write is made again.

use parking_lot::Mutex;
use pontoon_world::{Entropy, World};
use std::collections::BTreeMap;

/// Draws each number of each step of a request once, and repeats it after that.
#[derive(Debug)]
pub(crate) struct Choices {
    world: World,
    drawn: Mutex<Drawn>,
}

#[derive(Debug, Default)]
struct Drawn {
    numbers: BTreeMap<(usize, usize), u64>,
    next: (usize, usize),
}

impl Choices {
    pub(crate) fn new(world: World) -> Self {
        Self {
            world,
            drawn: Mutex::default(),
        }
    }

    /// Goes to the first number of a step.
    pub(crate) fn rewind(&self, step: usize) {
        self.drawn.lock().next = (step, 0);
    }
}

impl Entropy for Choices {
    fn u64(&self) -> u64 {
        let mut drawn = self.drawn.lock();
        let at = drawn.next;
        drawn.next.1 += 1;
        *drawn
            .numbers
            .entry(at)
            .or_insert_with(|| self.world.entropy().u64())
    }
}
