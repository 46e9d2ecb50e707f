//! Limits on what a client may send. Each says why that number.

/// Largest object at rest or in a request, in bytes: etcd's default request limit, which
/// Kubernetes' users know.
pub const OBJECT_BYTES: usize = 1_572_864;

/// Largest request body, in bytes: Kubernetes' `MaxRequestBodyBytes` (3 MiB). A body may be
/// larger than the object made of it, as pretty-printed JSON and YAML are.
pub const BODY_BYTES: usize = 3 << 20;

/// Match conditions of one webhook or policy, as in Kubernetes.
pub const MATCH_CONDITIONS: usize = 64;

/// Audit annotations of one policy, as in Kubernetes.
pub const AUDIT_ANNOTATIONS: usize = 20;

/// All annotations of an object together: Kubernetes' `TotalAnnotationSizeLimitB`.
pub const ANNOTATIONS_BYTES: usize = 256 << 10;

/// Most operations in one JSON patch: Kubernetes' cap since CVE-2019-1002100.
pub const PATCH_OPERATIONS: usize = 10_000;

/// Items of lists that the operations of one JSON patch may shift: its most operations, each at the
/// front of a list of 3,000.
pub const PATCH_SHIFTS: usize = 30_000_000;

/// Times that one list of a strategic merge patch may name the same key. Each merges the whole item
/// again. People name a port twice, for TCP and UDP.
pub const PATCH_KEY_REPEATS: usize = 32;

/// Maps in one body. Eight bytes can make a map that takes 600 bytes of memory. The largest
/// definitions have 30,000.
pub const DOCUMENT_MAPS: usize = 200_000;

/// Bytes of text that the aliases of a YAML body may add for each of its own bytes.
pub const ALIAS_GROWTH: usize = 16;

/// Bytes of text that they may add to any body, however short.
pub const ALIAS_BYTES: usize = 256 << 10;

/// Memory of the list items of one object as Kubernetes' types. `{}` can make a container, which
/// takes two kilobytes. More than 20,000 containers or volumes fit.
pub const TYPED_BYTES: usize = 64 << 20;

/// Unknown or repeated fields that are named of one body: Kubernetes' number.
pub const FIELDS_NAMED: usize = 100;

/// Longest path of a field in a message. A key can be as long as a body, and is in every path
/// below it.
pub const PATH_BYTES: usize = 512;

/// Longest value or detail in the error of a field. Many errors can quote the same large value.
pub const QUOTED_BYTES: usize = 4_096;

/// Earlier ports of the same number that a port is compared with for warnings.
pub const PORT_CLASHES: usize = 8;

/// Tolerations of a pod up to which those that others cover are left out. Each is compared with all
/// others.
pub const TOLERATIONS_MERGED: usize = 256;

/// Days that are searched for a run of a schedule: up to eight years lie between two leap days.
pub const SCHEDULE_DAYS: usize = 8 * 366;

/// Longest name of a CronJob. Its Jobs add up to 11 characters, and their names must fit a label.
pub const CRON_JOB_NAME_BYTES: usize = 52;

/// Indexes of a Job that may run at once, or fail. Their list must fit the status. Kubernetes' limit.
pub const JOB_INDEXES: i32 = 100_000;

/// The same for a Job with more than [`JOB_INDEXES`] completions and a back-off limit per index.
pub const JOB_INDEXES_OF_LARGE: i32 = 10_000;

/// Longest list of indexes in a success policy: Kubernetes' limit.
pub const JOB_INDEXES_BYTES: usize = 64 << 10;

/// Rules in a policy of a Job, and conditions in a rule: Kubernetes' limit.
pub const JOB_RULES: usize = 20;

/// Exit codes in a rule: a process has no more ways to fail.
pub const JOB_EXIT_CODES: usize = 255;

/// Deepest nesting of a JSON or YAML document: serde_json's own recursion limit.
pub const DOCUMENT_DEPTH: usize = 128;

/// Stack of a thread that reads documents. The YAML parser takes up to 20 KiB per level of nesting where it is not optimised;
/// 2 MiB, a thread's default, end before [`DOCUMENT_DEPTH`] is reached, and with them the process.
pub const DECODE_STACK_BYTES: usize = 8 << 20;

/// Most values in one protobuf body. Two bytes can make an item of a list, which as JSON takes seven or more, and an
/// item takes some hundred bytes of memory. The largest object of real life has a tenth of this.
pub const PROTOBUF_VALUES: usize = 250_000;

/// Devices in the allocation of one ResourceClaim, as in Kubernetes.
pub const CLAIM_DEVICES: usize = 32;

/// Configurations in the allocation of one ResourceClaim, as in Kubernetes.
pub const CLAIM_CONFIGS: usize = 64;

/// Pods that share one ResourceClaim, as in Kubernetes.
pub const CLAIM_CONSUMERS: usize = 256;

/// Deepest nesting of a JSONPath template: far more than anyone writes, and safe on any stack.
pub const TEMPLATE_DEPTH: usize = 32;

/// Most values that one JSONPath expression may find: repeated `..` multiplies, and a script wants an answer.
pub const TEMPLATE_RESULTS: usize = 1_000_000;

/// Most that one template may say, in bytes: as much as a list of the largest collection.
pub const TEMPLATE_BYTES: usize = 256 << 20;

/// Ranges in all pools of addresses together. Each is compared with all others.
pub const POOL_RANGES: usize = 256;

/// The longest idle time before sleep: 30 days. A larger value is a mistake in the unit.
pub(crate) const SLEEP_AFTER_SECONDS: u32 = 720 * 3600;
