//! How many and how long. Each says why that number.

/// Owners above an object that are followed: a ReplicaSet, its Deployment, and what may stand above.
pub(crate) const OWNERS_COUNT: usize = 4;

/// Pods, nodes or events that a finding names one by one. More would hide the first.
pub(crate) const NAMED_COUNT: usize = 3;

/// Listeners that a finding names: more than a server with metrics and an admin port has.
pub(crate) const LISTENERS_COUNT: usize = 8;

/// Of a line that is quoted from a log: three lines of a terminal.
pub(crate) const LOG_LINE_CHARS: usize = 240;

/// A container that runs for less than this after many restarts is taken to be in a crash loop.
pub(crate) const SETTLED_SECONDS: i64 = 60;

/// The last lines of a log, without stack frames, in which an error still tells of the present.
pub(crate) const LOG_STATEMENTS_COUNT: usize = 30;

/// Volumes, Jobs or events that one finding compares itself with. It keeps a survey linear.
pub(crate) const CANDIDATES_COUNT: usize = 200;

/// How long a step of a pod's start may take that usually takes a second or two.
pub(crate) const START_SECONDS: i64 = 30;

/// How long a pull, an init container or an operator may work: a rollout's default deadline.
pub(crate) const SLOW_START_SECONDS: i64 = 600;

/// How long a container of a Job may outlast another. Both may have work of their own.
pub(crate) const LINGER_SECONDS: i64 = 3_600;

/// A Job or pod that failed once is history after a day, in which somebody has seen it.
pub(crate) const OLD_FAILURE_SECONDS: i64 = 86_400;

/// Runs that a CronJob may skip for a slow one. After more, that run is taken to hang.
pub(crate) const SKIPPED_RUNS_COUNT: usize = 2;

/// How long a deletion may wait for pods: their default grace period, and a moment.
pub(crate) const CASCADE_SECONDS: i64 = 40;

/// How long an eviction counts: twice the time for which a node's pressure outlasts its cause.
pub(crate) const EVICTION_TOLD_SECONDS: i64 = 600;

/// How long an HPA may be at its maximum, as in kube-prometheus' alert KubeHpaMaxedOut.
pub(crate) const AT_MAXIMUM_SECONDS: i64 = 900;

/// Restarts that count as many. One or two are common while a dependency starts.
pub(crate) const RESTARTS_COUNT: i32 = 3;

/// A source that has used up its burst of events tells one in five minutes.
pub(crate) const EVENT_REFILL_SECONDS: i64 = 300;

/// From this count on an event may be throttled: it shares a burst of 25 with others.
pub(crate) const EVENT_THROTTLED_COUNT: i64 = 10;

/// A run that is further in the future was made by a clock that has been corrected since. CronJobs
/// use the same bound. A smaller one would hide failures from a reader whose clock is behind.
pub(crate) const CLOCK_CORRECTION_SECONDS: i64 = 3 * 3_600;

/// How long an event takes from a node to a reader, with a small difference between their clocks.
pub(crate) const EVENT_DELAY_SECONDS: i64 = 10;

/// A node repeats a lasting problem every ten minutes. An older warning is of the past.
pub(crate) const NODE_WARNING_SECONDS: i64 = 630;

/// How long a finding names the repair of a volume: as long as its event is kept.
pub(crate) const REPAIR_TOLD_SECONDS: i64 = 3_600;

/// After its time is up, an object needs a moment to go: a kill, a report and its finalizers.
pub(crate) const DELETION_SECONDS: i64 = 5;

/// How long a container without a probe must run before a wait believes in it. A wrong command or a
/// missing setting ends most programs sooner.
pub(crate) const TRIAL_SECONDS: i64 = 1;

/// After a restart it must outlast its last run, but for no longer than this.
pub(crate) const TRIAL_MAX_SECONDS: i64 = 10;

/// Pods that a sample takes whatever they are like. A parsed pod needs some tens of kilobytes.
pub(crate) const SAMPLE_FROM_COUNT: usize = 1_000;

/// Pods of one owner that a sample takes though they are not calm: enough to show different causes.
pub(crate) const SAMPLE_TROUBLED_COUNT: usize = 10;

/// Open alerts of all namespaces. With the cluster's and the summaries they fit into one ConfigMap.
pub(crate) const OPEN_ALERTS_COUNT: usize = 1_000;

/// The good minutes that make up for a bad one. A fault that is there over a fifth of the time fires.
pub(crate) const ALERT_LEAK_RATIO: u32 = 4;

/// The sites that an alert's end waits for. Its messages name no more.
pub(crate) const ALERT_SITES_COUNT: usize = 20;

/// The outages that one acknowledgement covers. Each takes 11 bytes of an annotation.
pub(crate) const ACKNOWLEDGED_OUTAGES_COUNT: usize = 200;

/// The points by which an acknowledged share of errors may grow. That is more than chance moves it
/// at 30 requests a minute, and less than one more of four equal sites.
pub(crate) const ACKNOWLEDGED_GROWTH_PERCENT: u64 = 20;

/// The causes of one alert. Each takes space in the ConfigMap.
pub(crate) const ALERT_CAUSES_COUNT: usize = 4;

/// Of the cluster's name, as of a label's value.
pub(crate) const CLUSTER_NAME_CHARS: usize = 63;

/// Open alerts of one namespace. Nobody reads more of them one by one.
pub(crate) const NAMESPACE_ALERTS_COUNT: usize = 50;

/// What must stay free for each alert that a namespace has. Shares shrink as the total fills.
pub(crate) const FREE_PER_ALERT_COUNT: usize = 8;

/// Open alerts about nodes, servers and backups. No namespace draws on them.
pub(crate) const CLUSTER_ALERTS_COUNT: usize = 500;

/// Namespaces with a summary of their own. The cluster's summary covers the others.
pub(crate) const ALERT_SUMMARIES_COUNT: usize = 200;

/// How long nodes may take to confirm that a Deployment is idle. They repeat their answer each second.
pub(crate) const SLEEP_ANSWER_SECONDS: i64 = 30;

/// How long an HPA may lack metrics: new pods must start, and a rate takes two samples.
pub(crate) const FIRST_METRICS_SECONDS: i64 = 120;

/// A certificate that ends sooner is a fault: a week is time enough to get another.
pub(crate) const CERTIFICATE_WARNING_SECONDS: i64 = 7 * 86_400;

/// Acknowledgements on one object. A workload seldom has more than three findings at a time.
pub(crate) const ACKNOWLEDGEMENTS_COUNT: usize = 32;

/// The reason of an acknowledgement: a sentence and a link.
pub(crate) const REASON_BYTES: usize = 256;

/// Notices, and acknowledged findings, that a survey prints. More would push its faults off the screen.
pub(crate) const LISTED_COUNT: usize = 10;

/// Lines of evidence that it prints for a notice, for the same reason.
pub(crate) const NOTICE_EVIDENCE_COUNT: usize = 4;

/// How long a new version may be watched before its unfinished upgrade is a fault.
pub(crate) const UNFINISHED_UPGRADE_SECONDS: i64 = 24 * 3600;

/// How long a replicated volume may lack a primary before that is a fault: a few times a failover.
pub(crate) const FAILOVER_SECONDS: i64 = 60;

/// How long it may lack a replica without a resync. The servers replace one after ten minutes.
pub(crate) const DEGRADED_SECONDS: i64 = 15 * 60;

/// How long servers wait for a node's heartbeat by default, before its pods' tolerations begin.
pub(crate) const NODE_GRACE_SECONDS: i64 = 50;

/// A program that ends with 0 sooner than this has done no work: it may have put itself in the background.
pub(crate) const WORKER_RUN_SECONDS: i64 = 60;
