//! The start of a container.

use pontoon_runtime::internal::KeptLayer;
use pontoon_runtime::runc::{refusal, volumes};
use pontoon_runtime::{ContainerSpec, Mount, RuntimeError, Seccomp, StartOptions, oci, signals};
use std::path::Path;

use super::{Container, Inner, Sandbox, accounts, state};
use crate::daemon::{CallError, Removal};
use crate::spec::{self, Plan};

/// Makes a container in Docker and starts it. One of an interrupted start is replaced: an order to
/// start it may still be on its way, and then finds nothing.
pub(super) async fn start(
    inner: &Inner,
    sandbox: &Sandbox,
    container: &Container,
    spec: &ContainerSpec,
    options: &StartOptions,
) -> Result<(), RuntimeError> {
    let (daemon, name) = (&inner.daemon, container.id.as_str());
    container.save(|record| record.begun = None).await?;
    daemon.remove(name, Removal::UnlessRunning).await?;
    let image = inner.images.find(&spec.image).await?;
    let program = image.config.program(&spec.command, &spec.args);
    let Some(first) = program.first() else {
        let message = format!("image {:?} names no program: set command", spec.image);
        return Err(RuntimeError::StartError { message });
    };
    let (oom_score_adj, warning) = oom_score(spec.oom_score_adj, daemon.facts()?.may_protect);
    let account = accounts::resolve(inner, name, &image.id, &image.config.user, spec).await?;
    if let Some(target) = &options.target {
        inner.table.running(target)?;
    }
    if let pontoon_runtime::AppArmor::Profile(name) = &options.apparmor {
        oci::apparmor::require(name)?;
    }
    sandbox.tune(options).await?;
    let mounts = mounts(sandbox, spec);
    let body = spec::container(&Plan {
        instance: &inner.instance,
        pod: &sandbox.record.spec,
        pause: sandbox.record.id.as_str(),
        spec,
        options,
        image: image.id.as_str(),
        program: &program,
        account,
        volumes: volumes::arrange(&mounts, &container.directory.join("rooms"))?,
        devices: spec.devices(),
        seccomp: seccomp(&spec.privileges.seccomp)?,
        oom_score_adj,
    });
    let judge = |error| match error {
        CallError::Refused(message) => refusal::read(first, &message),
        error => error.into(),
    };
    let made = daemon
        .create(name, &body, Removal::UnlessRunning)
        .await
        .map_err(judge)?;
    // Whoever follows the log finds its file as soon as the container runs.
    let touch = |path: &Path| {
        std::fs::File::options()
            .create(true)
            .append(true)
            .open(path)
            .map(drop)
    };
    state::work_in(&spec.log_path, touch).await?;
    let stop_signal = image
        .config
        .stop_signal
        .as_deref()
        .and_then(signals::number);
    let stop_signal = options.stop_signal.or(stop_signal);
    let begun = container.save(|record| {
        record.begun = Some(made.id.clone());
        record.is_first &= options.target.is_none();
        record.stop_signal = stop_signal.unwrap_or(signals::TERM);
        record.status.warnings = made.warnings.iter().cloned().chain(warning).collect();
        if options.kept_layer.is_some() {
            let why = "the runtime docker makes a container for each start";
            record
                .status
                .warnings
                .extend(KeptLayer::warning(spec.attempt, why));
        }
    });
    begun.await?;
    container.set_warnings(container.record().status.warnings);
    let client = daemon.ready().await?;
    daemon
        .call(client.start_container(&made.id, None))
        .await
        .map(drop)
        .map_err(judge)
}

fn oom_score(asked: i32, may_protect: bool) -> (i32, Option<String>) {
    if asked >= 0 || may_protect {
        return (asked, None);
    }
    let why = "Docker may not lower it (CAP_SYS_RESOURCE)";
    (
        0,
        Some(format!("oom_score_adj of {asked} is left out: {why}")),
    )
}

/// The pod's own files first, so that a volume at the same path covers them.
fn mounts(sandbox: &Sandbox, spec: &ContainerSpec) -> Vec<Mount> {
    let own = sandbox.files().into_iter().map(|(name, _)| Mount {
        host_path: sandbox.directory.join(name),
        container_path: Path::new("/etc").join(name),
        read_only: spec.privileges.read_only_root,
    });
    own.chain(spec.mounts.iter().cloned()).collect()
}

fn seccomp(asked: &Seccomp) -> Result<Option<String>, RuntimeError> {
    match asked {
        Seccomp::Unconfined => Ok(Some("unconfined".to_owned())),
        Seccomp::RuntimeDefault => Ok(None),
        Seccomp::Profile(path) => oci::seccomp::read_valid(path).map(Some),
    }
}
