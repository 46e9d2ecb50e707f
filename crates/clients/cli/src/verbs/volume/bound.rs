//! A local volume with its PVC: how to find it, ask something of it, and wait for it.

use crate::{
    console::Console,
    error::CliError,
    output::replicas,
    progress::Progress,
    verbs::written::{self, DryRun},
};
use k8s_openapi::api::core::v1::{ObjectReference, PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::volume::{self, CLAIMS, VOLUMES, annotation, local};
use pontoon_diagnosis::{fields, internal::replication};
use pontoon_operations::internal::{Found, Session, Subject, metadata, watching};
use pontoon_replication::internal::Summary;
use pontoon_types::internal::suggest;
use serde_json::{Value, json};
use tokio::time::Instant;

/// A bound PersistentVolume of the built-in provisioner, as it was when it was read.
pub(crate) struct BoundVolume {
    found: Found,
    volume: Box<PersistentVolume>,
}

impl BoundVolume {
    fn new(found: Found) -> Result<Self, CliError> {
        let volume = Box::new(found.typed::<PersistentVolume>()?);
        Ok(Self { found, volume })
    }

    /// The volume of `NAME` or `pvc/NAME`.
    pub(super) async fn of_claim(session: &Session, argument: &str) -> Result<Self, CliError> {
        let claims = session.builtin(CLAIMS);
        let (kind, name) = argument.split_once('/').unwrap_or((CLAIMS, argument));
        if name.is_empty() || Box::pin(session.resource(kind)).await? != claims {
            return Err(CliError::usage(format!("{argument:?} is not a PVC")));
        }
        let found = Box::pin(session.get(&claims, name)).await?;
        let claim = Box::new(found.typed::<PersistentVolumeClaim>()?);
        let unbound = || CliError::usage(format!("PVC {name} is not bound"));
        let (kind, volume) = (
            session.builtin(VOLUMES),
            volume::bound_volume(&claim).ok_or_else(unbound)?,
        );
        let bound = Self::new(Box::pin(session.get_in(&kind, "", volume)).await?)?;
        if bound
            .claim_ref()
            .is_none_or(|it| it.uid != claim.metadata.uid)
        {
            Err(unbound())
        } else if !local::is_local(&bound.volume) {
            Err(CliError::usage(format!(
                "PVC {name} is not a volume of {}",
                local::DRIVER
            )))
        } else if fields::condition(&found.value, "Moving").is_some() {
            Err(CliError::usage(format!("PVC {name} is in a move")))
        } else {
            Ok(bound)
        }
    }

    pub(super) async fn of_claims(
        session: &Session,
        names: &[String],
    ) -> Result<Vec<Self>, CliError> {
        let mut all = Vec::new();
        for name in names {
            all.push(Self::of_claim(session, name).await?);
        }
        Ok(all)
    }

    /// Those that match a label selector.
    pub(crate) async fn select(session: &Session, labels: &str) -> Result<Vec<Self>, CliError> {
        let all = Box::pin(session.select(VOLUMES, "", labels, "")).await?;
        let bound = all
            .into_iter()
            .filter(|it| it.value["status"]["phase"] == "Bound");
        bound.map(Self::new).collect()
    }

    fn claim_ref(&self) -> Option<&ObjectReference> {
        self.volume.spec.as_ref()?.claim_ref.as_ref()
    }

    pub(crate) fn claim(&self) -> &str {
        self.claim_ref()
            .and_then(|it| it.name.as_deref())
            .unwrap_or_default()
    }

    pub(crate) fn namespace(&self) -> &str {
        self.claim_ref()
            .and_then(|it| it.namespace.as_deref())
            .unwrap_or_default()
    }

    /// The node at which pods get it.
    pub(super) fn node(&self) -> &str {
        let labels = self.volume.metadata.labels.as_ref();
        labels
            .and_then(|it| it.get(local::NODE))
            .map_or("", String::as_str)
    }

    pub(crate) fn is_replicated(&self) -> bool {
        replication::is_replicated(&self.volume)
    }

    /// Whether it was an image at its node's last report. A directory becomes one without a report.
    pub(super) fn was_image(&self) -> bool {
        is_of_image(&self.volume.metadata)
    }

    /// Asks its node whether it is an image. A node reports the directory whenever it confirms the
    /// size, so this takes one byte of the confirmation back.
    pub(super) async fn is_image(
        &self,
        session: &Session,
        console: &mut Console,
        end: Option<Instant>,
    ) -> Result<bool, CliError> {
        let confirmed = local::confirmed(&self.volume).ok_or_else(|| {
            CliError::usage(format!(
                "the volume of PVC {} is not made yet",
                self.claim()
            ))
        })?;
        let less = (confirmed - 1).to_string();
        self.annotate(session, console, local::BYTES, Some(&less))
            .await?;
        self.watch(session, console, "the report of its node", end, |object| {
            let it = metadata(object);
            (annotation(&it, local::BYTES) != Some(less.as_str())).then(|| is_of_image(&it))
        })
        .await
    }

    pub(crate) fn summary(&self) -> Option<Summary> {
        replication::summary(&self.found.value)
    }

    /// A pod that has ended uses nothing.
    pub(crate) fn is_used_by(&self, pod: &Value) -> bool {
        let is_this = |it: &Value| match it.get("ephemeral") {
            Some(_) => {
                format!("{}-{}", fields::name(pod), fields::text(it, "/name")) == self.claim()
            }
            None => it["persistentVolumeClaim"]["claimName"] == self.claim(),
        };
        fields::namespace(pod) == self.namespace()
            && !matches!(fields::text(pod, "/status/phase"), "Succeeded" | "Failed")
            && fields::list(pod, "/spec/volumes").iter().any(is_this)
    }

    pub(super) async fn annotate(
        &self,
        session: &Session,
        console: &mut Console,
        key: &str,
        value: Option<&str>,
    ) -> Result<(), CliError> {
        let patch = written::merge(&json!({"metadata": {"annotations": {key: value}}}));
        Box::pin(written::patch(
            session,
            console,
            self.found.clone(),
            patch,
            DryRun::None,
        ))
        .await?;
        Ok(())
    }

    /// Shows progress until `is_done` accepts the PersistentVolume, and gives its summary then.
    pub(crate) async fn wait_for(
        &self,
        session: &Session,
        console: &mut Console,
        goal: &str,
        end: Option<Instant>,
        is_done: impl Fn(&Value, &Summary) -> bool,
    ) -> Result<Summary, CliError> {
        self.watch(session, console, goal, end, |object| {
            replication::summary(object).filter(|it| is_done(object, it))
        })
        .await
    }

    async fn watch<T>(
        &self,
        session: &Session,
        console: &mut Console,
        goal: &str,
        end: Option<Instant>,
        result: impl Fn(&Value) -> Option<T>,
    ) -> Result<T, CliError> {
        let (namespace, claim) = (self.namespace(), self.claim());
        let waiting = format!("PVC {namespace}/{claim} waits for {goal}");
        let progress = Progress::new(console, waiting.clone());
        let mut told = String::new();
        let decide = |volume: Option<&Value>| -> Result<Option<T>, CliError> {
            let volume = volume
                .ok_or_else(|| CliError::usage(format!("the volume of PVC {claim} was deleted")))?;
            if let Some(done) = result(volume) {
                return Ok(Some(done));
            }
            let line = match replication::summary(volume) {
                Some(it) => format!("{waiting}: {}", replicas::progress(&it)),
                None => waiting.clone(),
            };
            if !console.terminal().errors && line != told {
                console.note(&line);
                told.clone_from(&line);
            }
            progress.set(line);
            Ok(None)
        };
        let left = end.map(|end| end.saturating_duration_since(Instant::now()));
        let watched = Subject::from(&self.found);
        let done = Box::pin(watching::until::<_, CliError>(
            session, &watched, left, decide,
        ))
        .await?;
        done.ok_or_else(|| {
            CliError::hinted(
                format!("timed out: {waiting}"),
                format!(
                    "`{command}` says more",
                    command = suggest!(session.program() => "why pvc/{} -n {}", claim, namespace)
                ),
            )
        })
    }
}

/// Whether a pod names its node, and so cannot follow a volume.
pub(crate) fn is_pinned(pod: &Value) -> bool {
    pod["spec"]["nodeSelector"]["kubernetes.io/hostname"].is_string()
        || fields::controller(pod).is_some_and(|it| it["kind"] == "DaemonSet")
}

/// Whether a node is ready and not cordoned.
pub(crate) fn takes_pods(node: &Value) -> bool {
    !fields::is_true(node, "/spec/unschedulable")
        && fields::condition(node, "Ready").is_some_and(|it| it["status"] == "True")
}

fn is_of_image(volume: &ObjectMeta) -> bool {
    annotation(volume, local::DIRECTORY).is_some_and(|it| it.ends_with("/mount/data"))
}
