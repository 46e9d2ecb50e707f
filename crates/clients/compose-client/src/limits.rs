//! How large, how many, how long. Each says why that number.

use std::time::Duration;

/// For a container to say whether a directory has a file. The first one ends the search.
pub(crate) const CONTAINER_SEARCH: Duration = Duration::from_secs(15);

/// Images that are looked up at once. Each takes one of the caller's streams to a node.
pub(crate) const IMAGE_LOOKUPS: usize = 16;

/// A registry whose lookup fails only after this time is not asked for the project's other images.
pub(crate) const REGISTRY_SILENCE: Duration = Duration::from_secs(5);

/// How often a project looks for the first ready node of a cluster.
pub(crate) const FIRST_NODE_POLL: Duration = Duration::from_millis(250);

/// How often a write is repeated after somebody else has changed its object.
pub(crate) const WRITE_RETRIES: u8 = 5;

/// How long Docker may take to tell what a tag names.
pub(crate) const TAG_ANSWER: Duration = Duration::from_secs(20);
