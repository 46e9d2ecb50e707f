//! Limits of the compiler.

/// JSON of the rules of one site. A site travels to a node in one message of at most 16 MiB.
pub(crate) const SITE_BYTES: usize = 8 << 20;

/// JSON of the rules of one object. Hosts, listeners and matches multiply, and one object must not
/// fill a site that it shares.
pub(crate) const OBJECT_BYTES: usize = 2 << 20;

/// Further names in `server-alias`. Each repeats the paths of the Ingress.
pub(crate) const ALIASES: usize = 64;

/// One annotation of ingress-nginx. Each path gets a copy. It is enough for 1,500 ranges.
pub(crate) const ANNOTATION_BYTES: usize = 32 << 10;

/// Paths of one Ingress.
pub(crate) const PATHS: usize = 1_000;

/// Memory of one compiled regular expression.
pub(crate) const REGEX_BYTES: usize = 256 << 10;

/// Problems that are reported of one object. Each becomes an event.
pub(crate) const PROBLEMS: usize = 16;

/// The text of one problem: the limit of an event's note.
pub(crate) const PROBLEM_BYTES: usize = 1_024;
