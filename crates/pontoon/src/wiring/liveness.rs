//! What the sessions know of nodes, as the controllers ask it.

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use pontoon_api::Term;
use pontoon_apiserver::{NodeLiveness, PeerPath};
use pontoon_controllers::Liveness;
use pontoon_controllers::node_health::{Reach, Timing};
use pontoon_state::Replica;
use pontoon_world::World;
use std::sync::Arc;
use std::time::Duration;

/// A new leadership gives every node its whole grace again. All times are kept on the monotonic
/// clock, so that a step of the time of day is neither silence nor a sign of life.
pub(super) struct LeaderLiveness {
    nodes: NodeLiveness,
    replica: Arc<dyn Replica>,
    world: World,
    timing: Timing,
    since: Mutex<(Term, Duration)>,
}

impl LeaderLiveness {
    pub(super) fn new(
        nodes: NodeLiveness,
        replica: Arc<dyn Replica>,
        world: World,
        timing: Timing,
    ) -> Self {
        let since = Mutex::new((replica.leadership().term, world.clock().monotonic()));
        Self {
            nodes,
            replica,
            world,
            timing,
            since,
        }
    }

    fn began(&self) -> Duration {
        let mut since = self.since.lock();
        let term = self.replica.leadership().term;
        if since.0 != term {
            *since = (term, self.world.clock().monotonic());
        }
        since.1
    }

    fn time_of(&self, monotonic: Duration) -> Option<Timestamp> {
        let ago = self.world.clock().monotonic().saturating_sub(monotonic);
        let ago = SignedDuration::try_from(ago).ok()?;
        self.world.now().checked_sub(ago).ok()
    }
}

impl Liveness for LeaderLiveness {
    fn last_heard(&self, node: &str) -> Option<Timestamp> {
        let began = self.began();
        self.time_of(self.nodes.last(node).filter(|last| *last >= began)?)
    }

    fn leading_since(&self) -> Timestamp {
        self.time_of(self.began())
            .unwrap_or_else(|| self.world.now())
    }

    fn testimony(&self, node: &str) -> Vec<(String, Reach)> {
        let all = self.nodes.testimony(node, self.world.clock().monotonic());
        let reach = |path| match path {
            PeerPath::Pods => Reach::Pods,
            PeerPath::LostMillis(lost) => Reach::Lost(Duration::from_millis(lost)),
            _ => Reach::Machine,
        };
        all.into_iter()
            .map(|(witness, path)| (witness, reach(path)))
            .collect()
    }

    fn timing(&self) -> Timing {
        self.timing
    }
}
