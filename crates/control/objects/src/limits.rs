//! The limits of this crate, each with its reason.

/// Comparisons of words to find whether a writer has all rights of a role. A rule multiplies its
/// lists, so a small role can hold billions of rights. The role `admin` takes under 200,000.
pub const ESCALATION_COMPARISONS: usize = 10_000_000;

/// Missing rights that a refusal lists: a screen.
pub const MISSING_RIGHTS_TOLD: usize = 20;

/// Times another name is generated when one is taken: Kubernetes' `maxNameGenerationCreateAttempts`.
pub const GENERATE_ATTEMPTS: usize = 8;

/// Longest `generateName` that is kept: 63 less five letters, as in Kubernetes.
pub const GENERATE_PREFIX_BYTES: usize = 58;

/// Warnings of one phase of admission. They travel in headers, and some clients take only 100.
pub const WARNINGS: usize = 16;

/// The length of such a warning. All that a plain pod lacks for the restricted level fits.
pub const WARNING_BYTES: usize = 1024;

/// Errors of fields that a refusal names. It counts the others.
pub const ERRORS_NAMED: usize = 256;

/// Pods that are checked when a namespace gets a stricter level, as in Kubernetes.
pub const PODS_CHECKED_ON_LABELLING: usize = 3000;

/// Network policies of a namespace that are searched for a rule that allows DNS, before a warning.
pub const POLICIES_CHECKED_FOR_DNS: usize = 200;

/// Containers or volumes that one violation of Pod Security names. More would not be read.
pub const OFFENDERS_NAMED: usize = 10;

/// The cost of the match conditions of one webhook or policy, as in Kubernetes.
pub const MATCH_CONDITIONS_COST: u64 = 2_500_000;

/// Objects that a binding may select as parameters. Each write decodes them all.
pub const POLICY_PARAMS: usize = 1000;

/// The message of a policy, as in Kubernetes. A longer one gives way to the default.
pub const POLICY_MESSAGE_BYTES: usize = 5 << 10;

/// The part of a webhook's message that is passed on. Policy engines send some pages.
pub const WEBHOOK_MESSAGE_BYTES: usize = 32 << 10;

/// Kinds against which the types of one policy are checked, as in Kubernetes.
pub const KINDS_TYPE_CHECKED: usize = 10;

/// The depth to which a schema takes part in that check. Some schemas contain themselves.
pub const SCHEMA_LEVELS_TYPE_CHECKED: usize = 16;

/// Fields of a schema that take part in that check. A pod has about 1,500.
pub const SCHEMA_NODES_TYPE_CHECKED: usize = 10_000;

/// Bytes of the `Status` in a gRPC trailer. Base64 adds a third. Clients in Java and Python take
/// 8 KiB of headers.
pub const STATUS_TRAILER_BYTES: usize = 4 << 10;

/// Bytes of the message beside it. Percent-encoding can triple them.
pub const STATUS_MESSAGE_BYTES: usize = 768;

/// Bytes of a name in a `Status` that does not fit. No object has a longer one.
pub const STATUS_NAME_BYTES: usize = 253;

/// Objects of an `Apply` that are worked on before the thread's other requests get their turn: some
/// milliseconds.
pub const APPLY_STRETCH: usize = 32;

/// Times a write is made again after it lost a race. In each race one writer wins, so this many
/// clients can patch one object at the same moment.
pub const WRITE_ATTEMPTS: usize = 128;

/// The same for a write of many objects, where each attempt is much work.
pub const LARGE_WRITE_ATTEMPTS: usize = 5;

/// Rounds of questions to webhooks in one attempt. A mutating webhook takes one round, or two when
/// it asks to be called again. Large clusters have a dozen of them.
pub const QUESTION_ROUNDS: usize = 256;

/// Questions of one write that are on their way at once.
pub const QUESTIONS_AT_ONCE: usize = 32;

/// Updaters that the managed fields of an object list by name: Kubernetes' number.
pub const UPDATE_MANAGERS: usize = 10;

/// Longest name, version or subresource in managed fields. The longest API version has 317 bytes.
pub const MANAGED_TEXT_BYTES: usize = 320;

/// Longest path in managed fields. They lie five levels down in their object, and that must still
/// be read inside a list or a review, within 128 levels.
pub const MANAGED_DEPTH: usize = 116;

/// Conflicts that the refusal of an apply names. It counts all.
pub const CONFLICTS_NAMED: usize = 256;

/// Longest path of a conflict. A key can be as long as an object, and is in every path below it.
pub const CONFLICT_PATH_BYTES: usize = 1024;

/// Bytes of objects that one call of a conversion webhook takes. Web frameworks refuse bodies of
/// more than a megabyte or two unless they are told otherwise.
pub const CONVERSION_BYTES: usize = 512 << 10;

/// How long a conversion webhook may take: Kubernetes' limit.
pub const CONVERSION_TIME: std::time::Duration = std::time::Duration::from_secs(30);

/// The longest pause between two writes of one run of a tool: three times Helm's default timeout.
/// It bounds the search for a run's beginning, and ends runs that a proxy's connection would join.
pub const RUN_PAUSE_MILLISECONDS: i64 = 900_000;

/// Bytes of the names of objects that go with a deletion: about 40,000 objects, and a quarter of a
/// transaction.
pub const NOTE_BYTES: usize = 2 << 20;

/// Changed fields that the history names of one object: a screen.
pub(crate) const HISTORY_FIELDS: usize = 20;

/// Characters that it shows of a value, so that two fit into a row.
pub(crate) const HISTORY_VALUE_CHARS: usize = 48;

/// Characters that it shows of a key: the longest key of a ConfigMap.
pub(crate) const HISTORY_KEY_CHARS: usize = 253;

/// Later changes of one object that an undo looks at. More are a conflict in any case.
pub const LATER_CHANGES: usize = 64;

/// The weight of the objects in one transaction of an undo. The rest of the transaction is left for
/// keys, preconditions and what admission adds.
pub const UNDO_BYTES: usize = 7 << 20;

/// Objects in one transaction of an undo: as many as in an apply.
pub const UNDO_OBJECTS: usize = 10_000;

/// Owners of owners that an undo follows to order its objects. References may form a circle.
pub const OWNER_LEVELS: usize = 16;

/// The message of a note's Event: what `events.k8s.io` allows.
pub(crate) const NOTE_MESSAGE_BYTES: usize = 1_024;

/// Edits by which the name of an annotation counts as a misspelling. `start` and `sleep` differ by four.
pub(crate) const MISSPELLING_EDITS: usize = 2;

/// Host names that go in the transaction that removes their namespace: under half of its bytes. The
/// controller frees the others.
pub(crate) const HOSTS_FREED_AT_ONCE: usize = 10_000;

/// The two pod templates in the record of a rollback. Escaped, they still fit into an object.
pub(crate) const ROLLBACK_BYTES: usize = 512 << 10;

/// Letters and digits in a row that count as a random key. Few words or names with digits are as long.
pub(crate) const RANDOM_KEY_CHARS: usize = 20;

/// Volumes and paths that the deletion of a node names. A write has few warnings.
pub(crate) const NAMED_DATA: usize = 8;
