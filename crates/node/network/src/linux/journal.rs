//! Tells whether another program has changed nftables, without listing any rule.
//!
//! The kernel announces each transaction: a message for each object, with the name of its table, and
//! then the number of the new generation. The journal counts the transactions that touched our
//! tables, and those that we ran. More of the former means that somebody else was there.
//!
//! A large transaction overflows the socket. The generation then says how many were missed. If our
//! own do not explain them all, any table may have changed.

use super::names::{Names, TABLE_PREFIX};
use super::nfnetlink::{self, Message, find};
use crate::limits::{NOTICE_BYTES, NOTICES_COUNT};
use nix::libc;
use rtnetlink::packet_core::NLM_F_ACK;
use rtnetlink::sys::Socket;
use std::io;

/// Numbers of `linux/netfilter/nf_tables.h`. Tables, chains and rules come first.
const GROUP: u32 = 7;
const LAST_OF_RULES: u16 = 0x0a08;
const NEW_GENERATION: u16 = 0x0a0f;
const GET_GENERATION: u16 = 0x0a10;

/// The attribute with a generation's number, and in all other messages the table's name.
const SUBJECT: u16 = 1;

/// One of our tables.
#[derive(Debug, Clone, Copy)]
pub(super) enum Part {
    Services,
    Policies,
    Guard,
}

/// Whether another program has changed a table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Changed {
    #[default]
    No,
    Perhaps,
    Yes,
}

/// What other programs have changed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Changes {
    pub(super) services: Changed,
    pub(super) policies: Changed,
    pub(super) guard: Changed,
    /// Chains or rules in tables of other programs.
    pub(super) firewalls: bool,
}

#[derive(Debug)]
pub(super) struct Journal {
    socket: Socket,
    names: Names,
    /// The last generation that is counted.
    generation: u32,
    /// Which parts the transaction that is being announced has touched so far.
    open: [bool; 3],
    tally: Tally,
}

/// Counts of transactions. Arrays have one for each [`Part`].
#[derive(Debug, Default, PartialEq, Eq)]
struct Tally {
    own: [u32; 3],
    touched: [u32; 3],
    /// Those that touched a part and were announced to their end.
    whole: u32,
    /// Those whose end was not heard.
    missed: u32,
    /// Messages were lost, and the counts may not show it.
    doubt: bool,
    firewalls: bool,
}

impl Journal {
    /// Begins to listen in the calling thread's network namespace.
    pub(super) fn open(names: Names) -> io::Result<Self> {
        let socket = nfnetlink::open()?;
        socket.add_membership(GROUP)?;
        Ok(Self {
            socket,
            names,
            generation: generation()?,
            open: [false; 3],
            tally: Tally::default(),
        })
    }

    /// Notes a transaction of ours that the kernel has taken.
    pub(super) fn wrote(&mut self, part: Part) {
        self.tally.own[part as usize] += 1;
        // If it has filled the socket, those of others must find room again.
        self.read();
    }

    /// Whether nothing has happened since [`Journal::take`]. That costs one system call.
    pub(super) fn is_quiet(&mut self) -> bool {
        self.read();
        self.tally == Tally::default()
    }

    /// What others have done since the last call. No transaction of ours may be under way.
    pub(super) fn take(&mut self) -> Changes {
        self.read();
        std::mem::take(&mut self.tally).changes()
    }

    fn read(&mut self) {
        let mut datagram = Vec::with_capacity(NOTICE_BYTES);
        let mut overflowed = false;
        for count in 0..NOTICES_COUNT {
            datagram.clear();
            match self.socket.recv(&mut datagram, libc::MSG_DONTWAIT) {
                Ok(_) => nfnetlink::messages(&datagram).for_each(|message| self.note(message)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(_) => {
                    overflowed = true;
                    // While we make room, a transaction can lose its middle and keep its end.
                    self.tally.doubt |= count > 0;
                }
            }
        }
        if overflowed {
            self.close();
            match generation() {
                Ok(generation) => self.tally.missed += self.advance(generation),
                Err(_) => self.tally.doubt = true,
            }
        }
    }

    fn note(&mut self, message: Message<'_>) {
        if message.kind == NEW_GENERATION {
            self.tally.whole += u32::from(self.close());
            match number(message).map(|generation| self.advance(generation)) {
                // It was still being announced when it was counted as missed.
                Some(0) => self.tally.missed = self.tally.missed.saturating_sub(1),
                Some(steps) => self.tally.missed += steps - 1,
                None => self.tally.doubt = true,
            }
            return;
        }
        let name = find(message.attributes(), &[SUBJECT]).unwrap_or_default();
        let name = String::from_utf8_lossy(name.strip_suffix(b"\0").unwrap_or(name));
        if !name.starts_with(TABLE_PREFIX) {
            self.tally.firewalls |= message.kind <= LAST_OF_RULES;
        } else if name == self.names.table() {
            self.open[Part::Services as usize] = true;
        } else if name == self.names.guard() {
            self.open[Part::Guard as usize] = true;
        } else if name.starts_with(&self.names.policy_prefix()) {
            self.open[Part::Policies as usize] = true;
        }
    }

    /// Ends a transaction, and returns whether it touched a part.
    fn close(&mut self) -> bool {
        let open = std::mem::take(&mut self.open);
        for (touched, open) in self.tally.touched.iter_mut().zip(open) {
            *touched += u32::from(open);
        }
        open.contains(&true)
    }

    /// Goes on to a generation, and returns by how many. The numbers wrap around.
    fn advance(&mut self, generation: u32) -> u32 {
        let steps = generation.wrapping_sub(self.generation).cast_signed();
        let steps = steps.max(0).cast_unsigned();
        self.generation = self.generation.wrapping_add(steps);
        steps
    }
}

impl Tally {
    fn changes(&self) -> Changes {
        let own: u32 = self.own.iter().sum();
        let unsure = self.doubt || (self.missed > 0 && self.missed + self.whole > own);
        let changed = |part: Part| match self.touched[part as usize] > self.own[part as usize] {
            true => Changed::Yes,
            false if unsure => Changed::Perhaps,
            false => Changed::No,
        };
        Changes {
            services: changed(Part::Services),
            policies: changed(Part::Policies),
            guard: changed(Part::Guard),
            firewalls: self.firewalls || unsure,
        }
    }
}

/// The present generation. It is asked on a socket of its own, which has room for the answer.
fn generation() -> io::Result<u32> {
    let (socket, mut found) = (nfnetlink::open()?, None);
    nfnetlink::ask(&socket, (GET_GENERATION, NLM_F_ACK), &[], |message| {
        found = number(message);
    })?;
    found.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

fn number(message: Message<'_>) -> Option<u32> {
    let bytes = find(message.attributes(), &[SUBJECT])?;
    bytes.try_into().ok().map(u32::from_be_bytes)
}
