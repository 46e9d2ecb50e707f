//! Limits of the compiler.

/// JSON of the rules of one site. A site travels to a node in one message of at most 16 MiB.
pub(crate) const SITE_BYTES: usize = 8 << 20;

/// What each namespace may still have of a site that others have filled: 250 plain rules.
pub(crate) const SPARE_BYTES: usize = 128 << 10;

/// The same for all namespaces together.
pub(crate) const SITE_SPARE_BYTES: usize = 2 << 20;

/// Rules that close what one namespace cannot serve at one site. Half of it is for single paths,
/// which is enough for [`PATHS`].
pub(crate) const CLOSING_BYTES: usize = 1 << 20;

/// The same for all namespaces together. With the other two limits, a site still fits its message.
pub(crate) const SITE_CLOSING_BYTES: usize = 4 << 20;

/// The prefix that stands for a path. A shorter one only closes more.
pub(crate) const CLOSED_PREFIX_BYTES: usize = 128;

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

/// How long a namespace keeps a host name that none of its objects has. That is enough to install a
/// release again or to undo a deletion. Messages and docs say "an hour".
pub(crate) const HOLD_SECONDS: i64 = 3_600;

/// Such names of one namespace. Each is a record that no quota counts.
pub(crate) const HELD_PER_NAMESPACE: usize = 4 * PATHS;

/// Claims that one object asks for: a name, its `www` twin and its certificate for each of [`PATHS`].
pub(crate) const WISHES: usize = 4 * PATHS;

/// A host name (RFC 1035).
pub(crate) const NAME_BYTES: usize = 253;

/// One use in an excuse, such as a path. With [`PATHS`] of them a record stays far below 1 MiB.
pub(crate) const USE_BYTES: usize = 384;

/// What rules take from one Secret or BackendTLSPolicy. Each path gets a copy.
pub(crate) const SECRET_BYTES: usize = 32 << 10;

/// What all paths of an Ingress repeat, on both ports. Beyond it the Ingress is closed as a whole.
pub(crate) const REPEATED_BYTES: usize = OBJECT_BYTES / 2;

/// The rules that a canary makes of one: two by header, two by cookie, and one by weight.
pub(crate) const CANARY_RULES: usize = 5;

/// nginx's time for a request in which no byte moves.
pub(crate) const NGINX_IDLE_MILLIS: u64 = 60_000;

/// The same in the class `traefik`. Traefik has no limit, but a silent client must go some time.
pub(crate) const TRAEFIK_IDLE_MILLIS: u64 = 3_600_000;

/// The dearest hashes of passwords. Anyone can have a node compute one, and these take about a second.
pub(crate) const BCRYPT_COST: u32 = 14;
pub(crate) const SHA_CRYPT_ROUNDS: u32 = 1_000_000;

/// Gateways in the status of a policy: the limit of its definition.
pub(crate) const ANCESTORS: usize = 16;

/// The same for the parents of a route.
pub(crate) const PARENTS: usize = 32;

/// Ports that the service of a Gateway lists. ListenerSets can add any number, but no node opens more.
pub(crate) const SERVICE_PORTS: usize = 250;

/// Middlewares of one Ingress, with those of chains. It ends a chain that names itself.
pub(crate) const MIDDLEWARES: usize = 32;

/// What replaces a match in a path or URL. Each group can repeat all of that.
pub(crate) const REPLACEMENT_BYTES: usize = 2 << 10;
pub(crate) const REPLACEMENT_GROUPS: usize = 16;
