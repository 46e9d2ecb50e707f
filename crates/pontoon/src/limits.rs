//! Limits of the binary.

use std::time::Duration;

/// How long a restored store may take until it leads itself: it is its own majority, and its log is empty.
pub(crate) const RESTORE_LEAD: Duration = Duration::from_secs(30);

/// How long dev ends without a word: most pods take less.
pub(crate) const SILENT_END: Duration = Duration::from_secs(1);

/// How long pods may take to end when dev ends: Kubernetes' default grace period of 30 s, and some.
pub(crate) const END_TIMEOUT: Duration = Duration::from_secs(35);

/// How long `dev --detach` waits: enough to unpack images again, and a script does not hang for good.
pub(crate) const DEV_START_TIMEOUT: Duration = Duration::from_secs(300);

/// When `dev stop` kills a process that does not end: [`END_TIMEOUT`], and time to close the store.
pub(crate) const DEV_KILL_AFTER: Duration = Duration::from_secs(50);

/// When `dev stop` gives up: a killed process needs only its last writes to end.
pub(crate) const DEV_STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// How often `dev stop` tries the lock. Nobody notices this delay.
pub(crate) const DEV_LOOK_PERIOD: Duration = Duration::from_millis(10);

/// The time between SIGTERM and SIGKILL for containers without an agent: that of `docker stop`.
pub(crate) const LEFTOVER_GRACE: Duration = Duration::from_secs(10);

/// How long a node waits for a cluster that cannot be asked before it gives up joining it: a server that was started with it
/// is up by then, and a wrong address is told soon enough.
pub(crate) const ENROL_PATIENCE: Duration = Duration::from_secs(60);

/// Hollow nodes that join and start at once: each is a TLS handshake and a write or two.
pub(crate) const HOLLOW_STARTING: usize = 32;

/// The start of 2025, in seconds since 1970. This program is younger, so an earlier clock is wrong.
pub(crate) const EARLIEST_CLOCK_SECONDS: i64 = 1_735_689_600;

/// How often certificates are looked at for renewal: a look costs nothing, and a clock that is put right by months must not leave a server
/// with invalid ones for long.
pub(crate) const ROTATION_PERIOD: Duration = Duration::from_secs(5);

/// How often an authority that is about to expire is told in the log.
pub(crate) const WARN_PERIOD: Duration = Duration::from_secs(24 * 3_600);

/// How long a joining server asks for its place while the cluster cannot give one: several elections, and a restart of the
/// server that is asked.
pub(crate) const JOIN_PATIENCE: Duration = Duration::from_secs(60);

/// The pause between two such questions.
pub(crate) const JOIN_PAUSE: Duration = Duration::from_millis(500);

/// The pause between two requests of a damaged server for another place.
pub(crate) const REPAIR_PAUSE: Duration = Duration::from_secs(1);

/// How long one server may take to answer such a request: an election, and a transaction.
pub(crate) const REPAIR_ANSWER: Duration = Duration::from_secs(15);

/// The pause between two looks at what a server waits for at its start.
pub(crate) const WAIT_PAUSE: Duration = Duration::from_millis(200);

/// How often a person is told what a server waits for.
pub(crate) const TELL_PERIOD: Duration = Duration::from_secs(10);

/// How often it is looked whether servers came, went or moved: the kubeconfig and what a server keeps of the others follow.
pub(crate) const REMEMBER_PERIOD: Duration = Duration::from_secs(1);

/// How long a leader that ends waits for its successor: an election, and some.
pub(crate) const HAND_OVER: Duration = Duration::from_secs(2);

/// Between two looks at `manifests-dir`. Files are applied when two looks agree.
pub(crate) const FOLDER_POLL: Duration = Duration::from_secs(1);

/// Between two applies of unchanged files. Each asks the admission webhooks of all their objects.
pub(crate) const FOLDER_PERIOD: Duration = Duration::from_secs(30);

/// Of the manifests in `manifests-dir`: about what one transaction carries.
pub(crate) const FOLDER_BYTES: u64 = 8 << 20;

/// Files and directories in `manifests-dir`, so that a wrong path does not keep the disk busy.
pub(crate) const FOLDER_ENTRIES: usize = 10_000;

/// Levels of directories in `manifests-dir`. Links can make a circle.
pub(crate) const FOLDER_DEPTH: usize = 16;

/// How often a server checks that it is fit to hold the shared address.
pub(crate) const SHARED_CHECK_PERIOD: Duration = Duration::from_millis(250);

/// How long it may be unfit before it gives the address up. An election must not move the address.
pub(crate) const SHARED_GRACE: Duration = Duration::from_secs(3);

/// Servers wait for one of so many different times before they take the address.
pub(crate) const SHARED_RANKS: u64 = 3;

/// How long the hook of a new active gateway may fail before another is tried. It allows five runs.
pub(crate) const ADDRESS_HOOK_PATIENCE: Duration = Duration::from_secs(20);

/// How long the old holder serves after its successor's hook has succeeded. A provider's API may
/// answer before its routers have switched.
pub(crate) const ADDRESS_HANDOVER_GRACE: Duration = Duration::from_secs(10);

/// How often the leader reads the gateways' health, if visitors follow it. A failover takes this longer.
pub(crate) const GATEWAYS_CHECK_PERIOD: Duration = Duration::from_secs(1);

/// How often unchanged DNS records are checked, and the longest back-off. Providers limit requests.
pub(crate) const DNS_RECORDS_PERIOD: Duration = Duration::from_secs(60);

/// The first back-off of an update of DNS records. Visitors may wait for it.
pub(crate) const DNS_FIRST_RETRY: Duration = Duration::from_secs(1);

/// Problems of DNS records that `why` shows: one for each name, and some of nodes.
pub(crate) const DNS_PROBLEMS_COUNT: usize = 20;

/// Log entries between two snapshots, at least and at most. With fewer a server would do little else; ten million are more than a gigabyte of log.
pub(crate) const SNAPSHOT_ENTRIES: std::ops::RangeInclusive<u64> = 100..=10_000_000;

/// Connections for metrics and health that a node keeps at once: a few collectors and probes.
pub(crate) const WATCHER_CONNECTIONS: usize = 64;

/// Bytes of the headers of one of their requests: room for a large token.
pub(crate) const WATCHER_HEADER_BYTES: usize = 64 << 10;

/// How long one of them may take to ask.
pub(crate) const WATCHER_PATIENCE: Duration = Duration::from_secs(30);

/// What `--history-seconds` may be: with less a client that was away for an election begins anew, with more than a week the disk is a
/// museum.
pub(crate) const HISTORY_SECONDS: std::ops::RangeInclusive<u64> = 10..=604_800;

/// The least `--store-quota`: the built-in objects take a part of it, and `512` is a forgotten unit.
pub(crate) const LEAST_STORE_QUOTA_BYTES: u64 = 1 << 20;

/// How often a server measures its memory and disk, and sets the store's metrics: once for each scrape.
pub(crate) const CAPACITY_PERIOD: Duration = Duration::from_secs(10);

/// What `--node-suspect-seconds` may be. A sign of life may need a second to reach the leader.
pub(crate) const NODE_SUSPECT_SECONDS: std::ops::RangeInclusive<u64> = 2..=3_600;

/// What `--node-spare-seconds` may be. After a day, pods have long been evicted.
pub(crate) const NODE_SPARE_SECONDS: std::ops::RangeInclusive<u64> = 0..=86_400;

/// What `--node-grace-seconds` may be. Half of it must hold a Lease's ten seconds between renewals.
pub(crate) const NODE_GRACE_SECONDS: std::ops::RangeInclusive<u64> = 20..=3_600;

/// How often an agent checks that the machine still has its address. A look is four system calls.
pub(crate) const ADDRESS_LOOK_PERIOD: Duration = Duration::from_millis(250);

/// How often the name server is checked, and one that got no port tries again. Either is a few
/// system calls.
pub(crate) const DNS_CHECK_PERIOD: Duration = Duration::from_secs(1);

/// How often a node without a network for pods tries to make one. A try may run `nft`.
pub(crate) const NETWORK_RETRY_PERIOD: Duration = Duration::from_secs(3);

/// How often an agent that started without an address looks for one. A look may ask a name server.
pub(crate) const ADDRESS_WAIT_PERIOD: Duration = Duration::from_secs(5);

/// How often a server looks for new addresses of its machine, such as that of a VPN that starts later.
pub(crate) const CERTIFIED_LOOK_PERIOD: Duration = Duration::from_secs(5);

/// The most addresses of its machine in a server's certificate. Every handshake carries them.
pub(crate) const CERTIFIED_ADDRESSES: usize = 64;

/// How long a node waits after a reboot for a server's word that it was not replaced, before it
/// starts its pods. A server that is there answers at once; without one, pods must start anyway.
pub(crate) const REPLACED_PATIENCE: Duration = Duration::from_secs(3);

/// The time between two backups on a server's own disk: what a restore from them loses at most.
pub(crate) const LOCAL_BACKUP_PERIOD: Duration = Duration::from_hours(1);

/// How often a server looks whether such a backup is due, the disk is short or the key has changed.
/// The first look comes so long after the start, which it must not slow.
pub(crate) const LOCAL_BACKUP_LOOK: Duration = Duration::from_mins(1);

/// The seconds of an hour, a day and a week, and of how many of each the last backup is kept. A
/// mistake may be noticed after a holiday.
pub(crate) const LOCAL_BACKUP_PERIODS: [(i64, usize); 3] = [(3_600, 24), (86_400, 7), (604_800, 4)];

/// Of how many clusters the last backup is kept: a server that founds an empty cluster by mistake
/// must not thin out the real one's.
pub(crate) const LOCAL_BACKUP_CLUSTERS: usize = 3;

/// The size of all these backups, unless the newest alone is larger: all of them for a store of
/// 30 MB, and little of any server's disk.
pub(crate) const LOCAL_BACKUP_BYTES: u64 = 1 << 30;

/// The free space that a backup leaves: four times the reserve below which a server takes no writes.
pub(crate) const LOCAL_BACKUP_SPARE_BYTES: u64 = 256 << 20;

/// How many times the size of its objects a recovery needs on the disk: a backup, the new log, and
/// the new state with its own log.
pub(crate) const RECOVERY_COPIES: u64 = 4;

/// How long a server waits for another's word on its address, epoch or faults. A start waits so long
/// when a machine is down.
pub(crate) const MEET_PATIENCE: Duration = Duration::from_secs(1);

/// The same at later tries, which nothing waits for: several round trips to another continent.
pub(crate) const MEET_LONG_PATIENCE: Duration = Duration::from_secs(3);

/// How often a server asks after a silent member. It is a handshake, for as long as that is down.
pub(crate) const MEET_PERIOD: Duration = Duration::from_secs(2);

/// Crashes in a row that make a crash loop. A few kills by hand are none.
pub(crate) const CRASH_LOOP_COUNT: u32 = 4;

/// A server that runs for so long has left its crash loop.
pub(crate) const STABLE_UPTIME: Duration = Duration::from_secs(120);

/// From this difference between servers on, one refuses the fresh tokens of another.
pub(crate) const SERVER_CLOCK_SKEW_SECONDS: u64 = 60;

/// How long a server that has moved keeps asking at its former address. Machines that are switched
/// on together have started by then.
pub(crate) const CLONE_WATCH: Duration = Duration::from_mins(1);

/// How long a server remembers a stray node: several of its reports, and short enough that `why` is
/// soon quiet after the fix.
pub(crate) const STRAY_MEMORY: Duration = Duration::from_mins(1);

/// How often an agent with the data of another cluster says so.
pub(crate) const STRAY_REPORT_PERIOD: Duration = Duration::from_secs(15);

/// Reports in a row that may reach no server: enough for a server's restart. With an outdated token,
/// each is a failed handshake in a server's log.
pub(crate) const STRAY_REPORT_TRIES_COUNT: u32 = 4;

/// Stray nodes that a server remembers beside its own nodes, and that a message names.
pub(crate) const STRAYS_COUNT: usize = 8;

/// How long a restore asks a server of the original that answers without a quorum: several elections.
pub(crate) const ORIGINAL_PATIENCE: Duration = Duration::from_secs(10);

/// How often it dials one that does not answer. Each try delays a real recovery by up to two seconds.
pub(crate) const ORIGINAL_DIALS_COUNT: u32 = 2;

/// How long a server with a majority tells that its recovery was given up: the command that waits for
/// it has heard by then.
pub(crate) const GIVEN_UP_TOLD: Duration = Duration::from_mins(1);

/// How long a thread without work stays. Idle threads take turns, so ten jobs in a second would keep a
/// hundred alive with Tokio's ten seconds.
pub(crate) const IDLE_THREAD: Duration = Duration::from_millis(200);

/// How long a fault lasts before an alert tells of it: longer than a usual rollout or reboot.
pub(crate) const ALERT_AFTER: Duration = Duration::from_secs(300);

/// The shortest and the longest time between two surveys for alerts, in a small cluster.
pub(crate) const ALERT_PERIOD: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(30);

/// Messages after one survey. Chats refuse longer bursts; the rest follows after the next.
pub(crate) const ALERT_MESSAGES: usize = 5;

/// Of the field `message`. Findings quote what tenants write, and webhooks refuse large bodies.
pub(crate) const ALERT_MESSAGE_BYTES: usize = 8 << 10;

/// Of the text for chats, some of which take only 2,000 characters.
pub(crate) const ALERT_CHARS: usize = 1_500;

/// Of the details in a chat. With title and link, Slack takes 4,000, and Discord, ntfy and Telegram 4,096.
pub(crate) const ALERT_CHAT_BYTES: usize = 3_000;

/// Of a failure, and of a line in a shortened message: a sentence with a quoted log line.
pub(crate) const ALERT_LINE_BYTES: usize = 500;

/// Of a title. Notifications and lists of mail show less.
pub(crate) const ALERT_TITLE_CHARS: usize = 200;

/// Of a card for Teams, which takes 28 KB. Each line costs about 100 bytes of JSON.
pub(crate) const ALERT_CARD_LINES: usize = 100;

/// The sites that a message names. A dead node may affect thousands.
pub(crate) const ALERT_SITES: usize = 20;

/// Receivers: one of each kind. Each has a task and a part of the record.
pub(crate) const ALERT_RECEIVERS: usize = 8;

/// What the alerts leave of the ConfigMap for their sites and flows. Each has an equal share.
pub(crate) const ALERT_SITES_BYTES: usize = 64 * 1024;

/// Stored alerts. All open ones fit, and the ConfigMap stays below 1 MiB.
pub(crate) const ALERT_RECORDS: usize = 1_750;

/// The longest pause that a receiver can ask for. A wrong header must not end alerts.
pub(crate) const ALERT_RETRY_AFTER: Duration = Duration::from_secs(3_600);

/// How many times `after` the end of an alert waits for what cannot be checked: a node may be rebooting.
pub(crate) const ALERT_UNCHECKED_WAITS: u32 = 2;

/// How long the end of an alert waits for a visitor. It is longer than gateways keep their counts.
pub(crate) const ALERT_EVIDENCE_WAIT: Duration = Duration::from_secs(15 * 60);

/// A finding outlasts the last failure by this long, so the success that ends it may come earlier.
pub(crate) const ALERT_LINGER_SECONDS: u64 = 30;

/// Rejections that follow a success for less time are strays, such as for a missing icon.
pub(crate) const ALERT_STRAY_SECONDS: u64 = 15;

/// Between two messages to a chat. Teams takes four in a second, and its connectors drop more without a 429.
pub(crate) const ALERT_CHAT_PAUSE: Duration = Duration::from_secs(1);

/// Between two heartbeats. Their services limit the rate.
pub(crate) const ALERT_HEARTBEAT_PAUSE: Duration = Duration::from_secs(20);

/// Alerts in one request, so that it passes a proxy that takes 1 MiB.
pub(crate) const ALERTMANAGER_BATCH: usize = 64;

/// How long an alert fires without being sent again: longer than a reboot and a slow survey.
pub(crate) const ALERTMANAGER_LEASE: Duration = Duration::from_secs(900);

/// How long a webhook may take, as for those of admission.
pub(crate) const ALERT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the files of the console's certificate are read. Renewals come days before the end.
pub(crate) const CONSOLE_CERTIFICATE_PERIOD: Duration = Duration::from_secs(60);
