//! Which processes a container sees.

use super::case::{Case, Subject};
use crate::contract::capabilities::Capability;
use crate::contract::spec::ProcessScope;

/// A line for each process that is seen: its number and its name.
const LIST: &str = "for p in /proc/[0-9]*; do read name < $p/comm && echo ${p#/proc/} $name; done 2>/dev/null; true";

/// Makes another sandbox of the pod, with this scope.
pub(super) async fn choose<S: Subject>(case: &mut Case<S>, scope: ProcessScope) {
    let runtime = case.runtime();
    let former = case.sandbox.clone();
    case.sandbox_spec.attempt += 1;
    case.sandbox_spec.processes = scope;
    case.create_sandbox().await;
    let removed = runtime.remove_sandbox(&former).await;
    removed.expect("the former one is removed");
}

/// Containers that share the pod's processes see each other, and one can end while the others go
/// on.
pub async fn containers_can_share_their_processes<S: Subject>(mut case: Case<S>) {
    if case.can(Capability::PidNamespace) {
        choose(&mut case, ProcessScope::Pod).await;
        let mut first = case.script("sleep 1000 & sleep 1000");
        first.name = "first".to_owned();
        let first = case.start(&first).await.expect("it starts").id;
        let spec = case.script(LIST);
        let (told, exit) = case.output_of(&spec).await;
        assert_eq!(exit.exit_code, 0);
        assert!(told.lines().count() < 12, "these are the node's: {told}");
        let exit = case.stop(&first, std::time::Duration::from_secs(600)).await;
        assert_eq!(exit.exit_code, 143);
        let mut spec = spec;
        spec.attempt = 1;
        spec.log_path.set_file_name("after.log");
        let after = case.output_of(&spec).await.0;
        assert!(!after.contains("sleep"), "left behind: {after}");
        assert!(told.contains("sleep"), "{told}");
    }
    case.finish().await;
}

/// A container that shares the node's processes sees them.
pub async fn a_container_can_see_the_nodes_processes<S: Subject>(mut case: Case<S>) {
    if case.can(Capability::PidNamespace) {
        choose(&mut case, ProcessScope::Node).await;
        let own = std::fs::read_link("/proc/self").expect("/proc is there");
        let spec = case.script(&format!("test -e /proc/{}/comm", own.display()));
        assert_eq!(case.run_to_end(&spec).await.exit_code, 0);
    }
    case.finish().await;
}
