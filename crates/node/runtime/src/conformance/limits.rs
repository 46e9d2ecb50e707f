//! Limits hold where the runtime claims them; where it does not, the container says what was not enforced.

use super::case::{Case, FifoReader, Subject, in_time};
use super::program::Program;
use crate::cgroup::freezer::Freezer;
use crate::contract::capabilities::Capability;
use crate::contract::spec::ContainerSpec;
use crate::contract::status::ExitReason;

/// True when the capability is there; otherwise checks that its absence is said.
async fn can<S: Subject>(case: &Case<S>, capability: Capability, spec: &mut ContainerSpec) -> bool {
    if case.can(capability) {
        return true;
    }
    if case
        .runtime()
        .capabilities()
        .iter()
        .any(|(entry, _)| entry == capability)
        && case.runtime().handler() != "fake"
    {
        spec.command = case.subject.command(&Program::Forever);
        let status = case.start(spec).await.expect("it starts all the same");
        assert!(
            !status.warnings.is_empty(),
            "{capability:?} is missing and nobody says so"
        );
    }
    false
}

/// The runtime claims every limit, so the other cases of this module judge them. This case is not
/// part of the suite. It is for a node that is known to have all controllers.
pub async fn every_limit_is_enforced<S: Subject>(case: Case<S>) {
    let claimed = case.runtime().capabilities().clone();
    for capability in [
        Capability::MemoryLimit,
        Capability::CpuLimit,
        Capability::PidsLimit,
        Capability::KillDescendants,
        Capability::Stats,
    ] {
        assert!(claimed.has(capability), "{capability:?}: {claimed:?}");
    }
    case.finish().await;
}

/// Beyond its memory limit a container is killed, and told so.
pub async fn too_much_memory_is_oom_killed<S: Subject>(case: Case<S>) {
    let mut spec = case.container(&Program::EatMemory);
    spec.limits.memory_limit_bytes = Some(32 << 20);
    if can(&case, Capability::MemoryLimit, &mut spec).await {
        let exit = case.run_to_end(&spec).await;
        assert_eq!((exit.reason, exit.exit_code), (ExitReason::OomKilled, 137));
    }
    case.finish().await;
}

/// A cpu limit slows a computation down.
pub async fn a_cpu_limit_throttles<S: Subject>(case: Case<S>) {
    let fifo = case.fifo("spun");
    let mut spec = case.container(&Program::SpinOneSecond { fifo: fifo.clone() });
    spec.limits.cpu_limit_millis = Some(100);
    if can(&case, Capability::CpuLimit, &mut spec).await {
        let mut spun = FifoReader::open(&fifo);
        let status = case.start(&spec).await.expect("it starts");
        spun.await_writer().await;
        let stats = case.runtime().stats(&status.id).await.expect("it runs");
        // One second of wall time at a tenth of a core is 100 ms; the start and the last period add to it.
        assert!(stats.cpu_usage_nanos > 20_000_000, "{stats:?}");
        assert!(stats.cpu_usage_nanos < 500_000_000, "{stats:?}");
    }
    case.finish().await;
}

/// A limit on processes keeps a container from starting more.
pub async fn a_pids_limit_holds<S: Subject>(case: Case<S>) {
    let mut spec = case.container(&Program::StartManyProcesses);
    spec.limits.pids_limit = Some(20);
    if can(&case, Capability::PidsLimit, &mut spec).await {
        assert_ne!(case.run_to_end(&spec).await.exit_code, 0);
        spec.attempt = 1;
        spec.limits.pids_limit = Some(100);
        assert_eq!(case.run_to_end(&spec).await.exit_code, 0);
    }
    case.finish().await;
}

/// Usage of a running container is measured.
pub async fn usage_is_measured<S: Subject>(case: Case<S>) {
    if case.can(Capability::Stats) {
        let status = case.run(&Program::Forever).await;
        let stats = case.runtime().stats(&status.id).await.expect("it runs");
        assert!(stats.pids.is_none_or(|pids| pids > 0), "{stats:?}");
        // The kernel's own count of a small process' pages is batched and may still read 0; a group's is exact.
        let exact = case.can(Capability::MemoryLimit);
        assert!(stats.memory_working_set_bytes > 0 || !exact, "{stats:?}");
        if let Some(group) = case.runtime().container_group(&status.id).filter(|_| exact) {
            let all = group.counters();
            let some = [
                all.user_nanos,
                all.memory_bytes,
                all.rss_bytes,
                all.cache_bytes,
                all.faults,
            ];
            assert!(some.iter().all(Option::is_some), "{all:?}");
        }
    }
    case.finish().await;
}

/// A backup can pause a container through its cgroup, and the runtime does not take that for its end.
#[doc(hidden)]
pub async fn a_container_can_be_frozen<S: Subject>(case: Case<S>) {
    let id = case.run(&Program::Forever).await.id;
    let has_cgroups = case.can(Capability::MemoryLimit);
    if let Some(group) = case.runtime().container_group(&id).filter(|_| has_cgroups) {
        let freezer = Freezer::of(&group).expect("the node has a freezer");
        assert!(!freezer.is_frozen());
        std::fs::write(freezer.file(), freezer.words()[0]).expect("it is writable");
        in_time("the freeze", async {
            while !freezer.is_frozen() {
                tokio::time::sleep(crate::limits::CGROUP_REMOVE_PAUSE).await;
            }
        })
        .await;
        let status = case.runtime().container_status(&id).await;
        freezer.thaw();
        let state = status.expect("it is listed").state;
        assert!(
            matches!(state, crate::ContainerState::Running { .. }),
            "{state:?}"
        );
    }
    case.finish().await;
}
