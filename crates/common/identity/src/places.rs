//! A number of places, shared among teams and among the users of a team.
//!
//! A team's share shrinks as the places fill (Choudhury and Hahne's dynamic thresholds). So greedy
//! teams get equal shares, and places stay free for those who hold few. Who gets none of the common
//! places draws on a reserve, which is a quarter of their number.

use crate::Identity;
use crate::authority::{ADMINISTRATORS, NODES};
use crate::users::ACCOUNT_PREFIX;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::net::IpAddr;
use std::sync::Arc;

/// A team may hold this many places of a gate for each one that is free. One team alone gets 1,067
/// of the 1,200 requests.
pub const PLACES_PER_FREE_PLACE: usize = 8;

/// Places of a full gate that each team still gets from a reserve: enough for a person's kubectl.
pub const SPARE_PLACES: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Pool {
    Common,
    /// A few places for each team.
    Spare,
    /// Nodes, and what the server does itself, such as calls of webhooks.
    System,
    Administrators,
}

/// Whom a place is counted for. Names are hashed, so that a request allocates nothing for them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// The namespace of a service account. Any other user is a team alone.
    pub team: u64,
    /// The user alone.
    pub user: u64,
    reserve: Pool,
}

/// The same on every server.
pub fn hash(name: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

impl Holder {
    /// That of a user.
    pub fn of(identity: &Identity) -> Self {
        let user = hash(&identity.user);
        let account = identity.user.strip_prefix(ACCOUNT_PREFIX);
        let namespace = account.and_then(|account| account.split_once(':'));
        let reserve = if identity.in_group(ADMINISTRATORS) {
            Pool::Administrators
        } else if identity.in_group(NODES) {
            Pool::System
        } else {
            Pool::Spare
        };
        let team = namespace.map_or(user, |(namespace, _)| hash((ACCOUNT_PREFIX, namespace)));
        Self {
            team,
            user,
            reserve,
        }
    }

    /// A part of the server.
    pub fn system(name: &str) -> Self {
        Self::alone(hash(("system", name)), Pool::System)
    }

    /// Work that the server does for a namespace. It shares the places of that team.
    #[doc(hidden)]
    pub fn namespace(name: &str) -> Self {
        Self::alone(hash((ACCOUNT_PREFIX, name)), Pool::Spare)
    }

    /// Somebody without credentials.
    pub fn stranger(address: Option<IpAddr>) -> Self {
        Self::alone(hash(address.map(crate::strangers::origin)), Pool::Spare)
    }

    const fn alone(name: u64, reserve: Pool) -> Self {
        Self {
            team: name,
            user: name,
            reserve,
        }
    }

    /// Whether it draws on the reserve of administrators.
    pub fn is_administrator(self) -> bool {
        self.reserve == Pool::Administrators
    }

    /// For another server, which reads it with [`Holder::decode`].
    pub fn encode(self) -> String {
        let reserve = match self.reserve {
            Pool::Administrators => "administrators",
            Pool::System => "system",
            Pool::Common | Pool::Spare => "spare",
        };
        format!("{} {} {reserve}", self.team, self.user)
    }

    /// `None` unless [`Holder::encode`] has written it.
    pub fn decode(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        Some(Self {
            team: words.next()?.parse().ok()?,
            user: words.next()?.parse().ok()?,
            reserve: match words.next()? {
                "administrators" => Pool::Administrators,
                "system" => Pool::System,
                _ => Pool::Spare,
            },
        })
    }

    fn counters(self, pool: Pool) -> [Counter; 3] {
        [
            Counter::Pool(pool),
            Counter::Team(pool, self.team),
            Counter::User(pool, self.user),
        ]
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Counter {
    Pool(Pool),
    Team(Pool, u64),
    User(Pool, u64),
}

/// Only counters that are not zero.
type Held = Arc<Mutex<HashMap<Counter, usize>>>;

/// See the module.
#[derive(Debug)]
#[non_exhaustive]
pub struct Places {
    /// The plural of what takes a place.
    what: &'static str,
    common: usize,
    held: Held,
}

/// One place, until it is dropped.
#[derive(Debug)]
#[non_exhaustive]
pub struct Place {
    held: Held,
    counters: [Counter; 3],
}

impl Places {
    /// So many common places. `what` is the plural of what takes one.
    pub fn new(what: &'static str, common: usize) -> Self {
        Self {
            what,
            common,
            held: Held::default(),
        }
    }

    /// `None` when the holder's share is used up.
    pub fn try_take(&self, holder: Holder) -> Option<Place> {
        let mut held = self.held.lock();
        let has_room = |pool: &Pool| {
            let [all, team, user] = holder
                .counters(*pool)
                .map(|counter| held.get(&counter).copied().unwrap_or(0));
            // An account stops a little before its team would, and so leaves some to its siblings.
            let margin = if holder.team == holder.user {
                0
            } else {
                user / PLACES_PER_FREE_PLACE
            };
            let reserve = self.common / 4;
            match pool {
                Pool::Common => team + margin < PLACES_PER_FREE_PLACE * (self.common - all),
                Pool::Spare => all < reserve && team < SPARE_PLACES,
                Pool::System | Pool::Administrators => {
                    team < PLACES_PER_FREE_PLACE * (reserve - all)
                }
            }
        };
        let counters = holder.counters([Pool::Common, holder.reserve].into_iter().find(has_room)?);
        Some(self.count(&mut held, counters))
    }

    /// A place of `key`, unless that has `most`. No shares and reserves apply.
    pub fn count_up_to(&self, key: u64, most: usize) -> Option<Place> {
        let mut held = self.held.lock();
        let counters = Holder::alone(key, Pool::Spare).counters(Pool::Common);
        let [_, own, _] = counters;
        (held.get(&own).copied().unwrap_or(0) < most).then(|| self.count(&mut held, counters))
    }

    fn count(&self, held: &mut HashMap<Counter, usize>, counters: [Counter; 3]) -> Place {
        for counter in counters {
            *held.entry(counter).or_default() += 1;
        }
        Place {
            held: self.held.clone(),
            counters,
        }
    }

    /// The plural of what takes a place.
    pub const fn what(&self) -> &'static str {
        self.what
    }

    /// Whether no place is taken.
    pub fn is_empty(&self) -> bool {
        self.held.lock().is_empty()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut held = self.held.lock();
        for counter in self.counters {
            if let Entry::Occupied(mut count) = held.entry(counter) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::users::{account, administrator, agent};

    fn all(places: &Places, identity: &Identity) -> Vec<Place> {
        std::iter::from_fn(|| places.try_take(Holder::of(identity))).collect()
    }

    #[test]
    fn many_accounts_of_one_namespace_get_what_one_user_gets() {
        let places = Places::new("requests", 1_200);
        let accounts = (0..100).map(|number| all(&places, &account("a", &number.to_string())));
        let held: Vec<Vec<Place>> = accounts.collect();
        assert!(!held[1].is_empty(), "the first account leaves some");
        assert_eq!(
            held.iter().map(Vec::len).sum::<usize>(),
            1_067 + SPARE_PLACES
        );
        assert!(all(&places, &account("b", "x")).len() > 100);
        drop(held);
        assert!(places.is_empty());
    }

    #[test]
    fn administrators_nodes_and_the_server_have_places_whatever_teams_hold() {
        let places = Places::new("requests", 1_200);
        let teams = (0..100).map(|number| all(&places, &account(&number.to_string(), "x")));
        let held: Vec<Vec<Place>> = teams.collect();
        assert_eq!(held[20].len(), SPARE_PLACES);
        assert!(held[99].is_empty());
        let node = all(&places, &agent("n"));
        assert_eq!(node.len(), 267);
        assert!(places.try_take(Holder::system("webhook")).is_some());
        assert_eq!(all(&places, &administrator("root")).len(), 267);
    }

    #[test]
    fn another_server_reads_a_holder_back() {
        for holder in
            [account("a", "b"), agent("n"), administrator("root")].map(|it| Holder::of(&it))
        {
            assert_eq!(Holder::decode(&holder.encode()), Some(holder));
        }
    }
}
