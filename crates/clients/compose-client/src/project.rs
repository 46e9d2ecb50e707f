//! A compose project: gives `pontoon-compose` this machine's files, and what it must know of the cluster.

mod container_data;
pub(crate) mod data_loss;
mod docker;
pub(crate) mod images;
mod members;
pub(crate) mod move_in;
mod namespace;
mod registry_auth;
mod servers;
pub(crate) mod services;
pub(crate) mod tags;

use crate::{
    error::{ComposeError, GATEWAY_PORTS_LABEL},
    frontend::Frontend,
    limits,
};
use futures::{StreamExt as _, stream};
use images::ImageLookup;
use k8s_openapi::api::core::v1::Node;
use members::Members;
use pontoon_client::api::Patch;
use pontoon_compose::internal::Rerun;
use pontoon_compose::internal::{FileAccess, ServiceGraph, StoredProject};
use pontoon_compose::{Choices, Entry, Machine, Manifests, Model, PROJECT_LABEL, Remark, Target};
use pontoon_compose::{Place, internal::SecretVersions};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{
    Found, OperationError, Resource, Session, files, found, limits::READS,
};
use pontoon_types::internal::PASTED_BYTES;
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io, time::Duration};

const CLAIMS: &str = "persistentvolumeclaims";

/// What `docker compose` takes beside its files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProjectOptions {
    /// The profiles whose services run too.
    pub profile: Vec<String>,
    /// Files with variables, in place of `.env`.
    pub env_file: Vec<PathBuf>,
    /// In place of the name in the file or of its directory.
    pub project_name: Option<String>,
    /// Only `pontoon compose` has these.
    pub command: Option<pontoon_compose::internal::CommandChoices>,
    /// Where the images are looked up.
    pub images: ImageLookup,
    /// Which Jobs run again.
    pub rerun: Rerun,
    /// How long to wait in a cluster without a ready node.
    pub first_node_wait: Duration,
    /// The caller calls [`Project::need_images`], so an image that cannot be had gets no warning.
    pub demands_images: bool,
}

/// All compose files of one command.
#[derive(Debug)]
pub struct Project {
    /// Its name.
    pub name: String,
    /// Where its objects are.
    pub namespace: String,
    model: Model,
    target: Target,
    pods: Vec<Value>,
    /// `apply --prune` removes the services of inactive profiles, and `pontoon compose` does not.
    prunes_inactive: bool,
    rerun: Rerun,
    image_lookup: ImageLookup,
    /// The services about whose image a warning was printed.
    unread_images: BTreeSet<String>,
    demands_images: bool,
    /// By service, why its image could not be had.
    missing_images: BTreeMap<String, std::sync::Arc<pontoon_client::ClientError>>,
    /// The project's workloads in the cluster.
    running: Vec<Value>,
    /// By kind and name, the workloads of which the account cannot tell whether they exist.
    unread: BTreeSet<(String, String)>,
    manifests: Manifests,
}

/// This machine. A confined session sees nothing of it.
struct Here<'a>(&'a Session);

/// Whether a file is a compose file. `source` is its name.
pub fn is_compose(source: &str, text: &[u8]) -> bool {
    files::text(source, text).is_ok_and(|text| pontoon_compose::is_compose(&text))
}

/// Merges the files and prints their warnings. It builds and writes nothing.
pub async fn read(
    session: &Session,
    frontend: &mut dyn Frontend,
    files: &[(String, Vec<u8>)],
    args: &ProjectOptions,
) -> Result<Project, ComposeError> {
    let mut warnings = BTreeSet::new();
    let project = match load(session, files, args, &mut warnings) {
        Ok(model) => Box::pin(Project::of(session, args, model, &mut warnings)).await,
        Err(error) => Err(error),
    };
    let project = project.and_then(|it| it.with_reruns(session, args));
    for warning in warnings {
        frontend.note(&format!("Warning: {warning}"));
    }
    project
}

fn load(
    session: &Session,
    given: &[(String, Vec<u8>)],
    args: &ProjectOptions,
    warnings: &mut BTreeSet<Remark>,
) -> Result<Model, ComposeError> {
    let mut texts = Vec::new();
    for (source, bytes) in given {
        if source.contains("://") {
            return Err(ComposeError::RemoteFile {
                url: source.clone(),
            });
        }
        texts.push((source.clone(), files::text(source, bytes)?.into_owned()));
    }
    let is_absolute = args.command.is_none()
        && given.iter().all(|it| Path::new(&it.0).is_absolute())
        && args.env_file.iter().all(|it| it.is_absolute());
    let directory = if session.is_confined() || is_absolute {
        PathBuf::from("/")
    } else {
        std::env::current_dir().map_err(ComposeError::file("."))?
    };
    let mut choices = Choices::default();
    choices.name.clone_from(&args.project_name);
    choices.profiles.clone_from(&args.profile);
    choices.env_files.clone_from(&args.env_file);
    choices.command.clone_from(&args.command);
    choices.most_bytes = session.is_confined().then_some(PASTED_BYTES);
    pontoon_compose::load(&Here(session), &directory, &texts, &choices, warnings).map_err(refused)
}

fn refused(remark: Remark) -> ComposeError {
    ComposeError::Refused(remark)
}

impl Project {
    async fn of(
        session: &Session,
        args: &ProjectOptions,
        model: Model,
        warnings: &mut BTreeSet<Remark>,
    ) -> Result<Self, ComposeError> {
        let image_lookup = args.images;
        if image_lookup != ImageLookup::Recorded {
            Box::pin(await_node(session, args.first_node_wait)).await?;
        }
        let mut target = target(session).await?;
        let name = model.name.clone();
        let namespace = target.namespace.as_ref().unwrap_or(&name).clone();
        let services = Vec::from_iter(ServiceGraph::of(&model).choose(&[]).unwrap_or_default());
        let (mut running, mut unread) = (Vec::new(), BTreeSet::new());
        for (plural, kind) in [("deployments", "Deployment"), ("daemonsets", "DaemonSet")] {
            let members =
                Box::pin(Members::read(session, plural, &namespace, &name, &services)).await?;
            running.extend(members.found);
            unread.extend(members.unread.into_iter().map(|it| (kind.to_owned(), it)));
        }
        running.extend(
            visible(
                session,
                "jobs",
                &namespace,
                &format!("{PROJECT_LABEL}={name}"),
            )
            .await?,
        );
        Box::pin(namespace::note(session, &namespace, &mut target)).await?;
        target.note_built_images(&model, &running);
        if image_lookup == ImageLookup::Always {
            target.local_images.clear();
        }
        target.port_nodes.note_workloads(&running);
        target.secrets = Some(SecretVersions::new(&namespace, &running));
        let claims = Box::pin(Members::read(session, CLAIMS, &namespace, &name, &[])).await?;
        let pods = visible(
            session,
            "pods",
            &namespace,
            &format!("{PROJECT_LABEL}={name}"),
        )
        .await?;
        for object in running.iter().chain(&claims.found) {
            model.check_spelling(object).map_err(refused)?;
        }
        let mut project = Self {
            name,
            namespace,
            model,
            target,
            running,
            unread,
            pods,
            prunes_inactive: args.command.is_none(),
            rerun: Rerun::Nothing,
            image_lookup,
            unread_images: BTreeSet::new(),
            demands_images: args.demands_images,
            missing_images: BTreeMap::new(),
            manifests: Manifests::default(),
        };
        project.note_claims(&claims.found);
        Box::pin(project.inspect_images(session, warnings)).await?;
        if !claims.is_listed {
            project.render(session, &mut BTreeSet::new())?;
            let names = Vec::from_iter(
                project
                    .of_kind("PersistentVolumeClaim")
                    .map(|it| fields::name(&it.0).to_owned()),
            );
            let claims = Box::pin(Members::read(
                session,
                CLAIMS,
                &project.namespace,
                &project.name,
                &names,
            ))
            .await?;
            for claim in &claims.found {
                project.model.check_spelling(claim).map_err(refused)?;
            }
            project.note_claims(&claims.found);
            if !claims.found.is_empty() {
                // They record the images of the services that are down.
                project.target.image_configs.clear();
                Box::pin(project.inspect_images(session, warnings)).await?;
            }
        }
        project.render(session, warnings)?;
        if project.of_kind("Secret").next().is_some() {
            let versions = Box::pin(project.secret_versions(session, warnings)).await?;
            project.target.secrets = Some(versions);
            project.render(session, warnings)?;
        }
        project.spare_gateway(session).await?;
        project.spare_claims(session).await?;
        Ok(project)
    }

    fn note_claims(&mut self, claims: &[Value]) {
        self.target.stored = StoredProject::new(&self.running, claims);
        self.target.claims = claims
            .iter()
            .map(|it| fields::name(it).to_owned())
            .collect();
    }

    fn render(
        &mut self,
        session: &Session,
        warnings: &mut BTreeSet<Remark>,
    ) -> Result<(), ComposeError> {
        self.manifests =
            pontoon_compose::render(&Here(session), &self.model, &self.target, warnings)
                .map_err(refused)?;
        self.manifests.succeed(&self.running).map_err(refused)?;
        self.manifests.resume(&self.running, &self.pods, self.rerun);
        Ok(())
    }

    /// A verb that applies nothing, such as delete, needs the names that Jobs have in the cluster.
    fn with_reruns(
        mut self,
        session: &Session,
        args: &ProjectOptions,
    ) -> Result<Self, ComposeError> {
        if !matches!(args.images, ImageLookup::Recorded) && !self.running.is_empty() {
            self.rerun = args.rerun;
            self.render(session, &mut BTreeSet::new())?;
        }
        Ok(self)
    }

    /// The rendered objects, each with its place in the files.
    pub fn objects(&self) -> &[(Value, Place)] {
        &self.manifests.objects
    }

    fn of_kind(&self, kind: &str) -> impl Iterator<Item = &(Value, Place)> {
        self.objects().iter().filter(move |it| it.0["kind"] == kind)
    }

    /// It reads them by name, because an account that deploys often may not list Secrets.
    async fn secret_versions(
        &self,
        session: &Session,
        warnings: &mut BTreeSet<Remark>,
    ) -> Result<SecretVersions, ComposeError> {
        let mut versions = SecretVersions::new(&self.namespace, &self.running);
        let (resource, secrets) = (
            session.builtin("secrets"),
            Vec::from_iter(self.of_kind("Secret")),
        );
        let reads = Vec::from_iter(secrets.iter().map(|it| {
            Box::pin(stored(
                session,
                &resource,
                &self.namespace,
                fields::name(&it.0),
            ))
        }));
        let (mut answers, mut unread) = (stream::iter(reads).buffered(READS).enumerate(), None);
        while let Some((position, answer)) = answers.next().await {
            match answer {
                Ok(Some(found)) => versions.add(&found.value),
                Ok(None) => {}
                Err(error) if error.is_forbidden() => unread = Some(&secrets[position].1),
                Err(error) => return Err(error.into()),
            }
        }
        if let Some(at) = unread {
            versions.assume_changes(&session.now().to_string());
            warnings.insert(
                at.says("you may not get Secrets, so the pods that use one count as changed"),
            );
        }
        Ok(versions)
    }

    /// In a shared namespace, two applications may both call a volume `data`. In the project's own, a
    /// PVC of no project was made for it.
    async fn spare_claims(&self, session: &Session) -> Result<(), ComposeError> {
        if self.of_kind("PersistentVolumeClaim").next().is_none() {
            return Ok(());
        }
        let mut labels = format!("{PROJECT_LABEL}!={}", self.name);
        if self.namespace == self.name {
            labels = format!("{labels},{PROJECT_LABEL}");
        }
        let others = visible(session, CLAIMS, &self.namespace, &labels).await?;
        let others = BTreeSet::from_iter(others.iter().map(fields::name));
        for (object, at) in self.of_kind("PersistentVolumeClaim") {
            let name = fields::name(object);
            if others.contains(name) {
                return Err(ComposeError::ForeignClaim {
                    at: at.clone(),
                    claim: name.to_owned(),
                });
            }
        }
        Ok(())
    }

    async fn spare_named_volumes(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
    ) -> Result<(), ComposeError> {
        if !self.manifests.has_new_named_volumes() {
            return Ok(());
        }
        let claims = match Box::pin(session.all(CLAIMS, "")).await {
            Err(error) if error.is_forbidden() => {
                frontend.note("note: a volume's name counts only in this namespace, because you may not list the PVCs of others");
                visible(session, CLAIMS, &self.namespace, "").await?
            }
            all => Vec::from_iter(all?.into_iter().map(|it| it.value)),
        };
        self.manifests
            .fit_named_volumes(&self.model, &self.namespace, &claims)
            .map_err(refused)
    }

    /// The server gives an administrator ports 80 and 443, also when that hides other sites.
    async fn spare_gateway(&self, session: &Session) -> Result<(), ComposeError> {
        let Some(at) = &self.manifests.gateway_port else {
            return Ok(());
        };
        let others = visible(
            session,
            "ingresses",
            "",
            &format!("{PROJECT_LABEL}!={}", self.name),
        )
        .await?;
        let Some(other) = others.first() else {
            return Ok(());
        };
        let allowed = visible(session, "namespaces", "", GATEWAY_PORTS_LABEL).await?;
        if allowed.iter().any(|it| fields::name(it) == self.namespace) {
            return Ok(());
        }
        Err(ComposeError::HidesGateway {
            remark: at.says(format!(
                "this port would hide the gateway, which serves the Ingress {}",
                fields::name(other)
            )),
            namespace: self.namespace.clone(),
        })
    }

    /// Refuses what would wait for ever for a volume or a port, and warns of what stays behind.
    pub async fn check(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
        prunes: bool,
    ) -> Result<(), ComposeError> {
        Box::pin(self.check_without(None, session, frontend, prunes)).await
    }

    /// As [`Project::check`], for a `run` of the service `task`.
    pub async fn check_without(
        &self,
        task: Option<&str>,
        session: &Session,
        frontend: &mut dyn Frontend,
        prunes: bool,
    ) -> Result<(), ComposeError> {
        let asked = pontoon_client::internal::compose_obstacle(&session.client, &self.namespace);
        if let Some(why) = Box::pin(asked).await? {
            return Err(ComposeError::ClusterTooOld { why });
        }
        Box::pin(self.spare_named_volumes(session, frontend)).await?;
        let services = self.graph().choose(&[]).unwrap_or_default();
        for name in Box::pin(self.missing_claims(session, &services)).await? {
            frontend.note(&format!(
                "Warning: an external volume needs a PVC named {name} in the namespace {}",
                self.namespace
            ));
        }
        let mut cluster = visible(session, "nodes", "", "").await?;
        if cluster.len() > 1 {
            let local = pontoon_api::volume::local::NODE.to_owned();
            let volumes = visible(session, "persistentvolumes", "", &local).await?;
            self.manifests
                .fit_volumes(&cluster, &volumes)
                .map_err(refused)?;
        }
        for (kind, labels) in [
            ("deployments", PROJECT_LABEL),
            ("daemonsets", PROJECT_LABEL),
            ("jobs", PROJECT_LABEL),
            ("services", ""),
        ] {
            let mut found = visible(session, kind, "", labels).await?;
            if found.is_empty() {
                // The user may see only this namespace.
                found = visible(session, kind, &self.namespace, labels).await?;
            }
            cluster.extend(found);
        }
        // The user may have read these by name. Those that were listed too give no second warning.
        cluster.extend_from_slice(&self.running);
        for warning in Box::pin(self.spare_container_data(session, prunes)).await? {
            frontend.note(&format!("Warning: {warning}"));
        }
        for warning in self
            .manifests
            .fit_without(task, &self.model, &cluster, prunes)
            .map_err(refused)?
        {
            frontend.note(&format!("Warning: {warning}"));
        }
        Ok(())
    }

    /// Refuses to apply only `services` if one of the others would hold them back.
    pub fn check_part(&self, services: &BTreeSet<String>) -> Result<(), ComposeError> {
        self.manifests
            .fit_in_part(&self.running, services)
            .map_err(refused)
    }

    /// In place of [`Project::build`], for verbs that only look.
    pub fn skip_builds(&self, frontend: &mut dyn Frontend) {
        for build in &self.manifests.builds {
            frontend.note(&format!("note: the build of {} was not checked. Apply replaces its pods if the image differs.", build.service));
        }
    }

    /// Builds images, loads them on the nodes, and puts their names into `objects`.
    pub async fn build(
        &mut self,
        session: &Session,
        frontend: &mut dyn Frontend,
    ) -> Result<(), ComposeError> {
        if !self.manifests.builds.is_empty() {
            self.target.images = Box::pin(docker::build_all(
                session,
                frontend,
                &self.manifests.builds,
                &self.target.images,
            ))
            .await?;
        }
        Box::pin(self.settle_images(session, frontend)).await?;
        self.spare_unread_workloads()?;
        // The images may have added volumes.
        Box::pin(self.spare_container_data(session, false))
            .await
            .map(drop)
    }

    /// Says where the project runs and answers.
    pub fn tell(&self, frontend: &mut dyn Frontend) {
        let (name, namespace) = (&self.name, &self.namespace);
        frontend.note(&format!(
            "The project {name} is in the namespace {namespace}. Its state: {command}",
            command = suggest!("pontoon why -n {}", namespace)
        ));
        for address in &self.manifests.addresses {
            frontend.note(address);
        }
    }
}

/// An object that an apply will write. An account that may only write it asks by an empty dry run,
/// which answers with the stored object as the apply does.
async fn stored(
    session: &Session,
    resource: &Resource,
    namespace: &str,
    name: &str,
) -> Result<Option<Found>, OperationError> {
    let refusal = match session.find_in(resource, namespace, name).await {
        Err(error) if error.is_forbidden() => error,
        answer => return answer,
    };
    let (target, nothing) = (resource.target(namespace, name), Patch::Merge("{}".into()));
    match session
        .client
        .patch(target, nothing, session.write_options(true))
        .await
    {
        Ok(answer) => found(resource, &answer.object.unwrap_or_default()).map(Some),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) if error.is_transient() => Err(error.into()),
        Err(_) => Err(refusal),
    }
}

/// The objects of a kind; none for a user who may not list them.
async fn visible(
    session: &Session,
    kind: &str,
    namespace: &str,
    labels: &str,
) -> Result<Vec<Value>, OperationError> {
    let found = session.visible(kind, namespace, labels, "").await?;
    Ok(found.into_iter().map(|it| it.value).collect())
}

/// Only a node knows images. If none comes, each lookup says so.
async fn await_node(session: &Session, patience: Duration) -> Result<(), OperationError> {
    let is_ready = |node: &Found| node.typed::<Node>().is_ok_and(|it| is_ready_node(&it));
    let began = tokio::time::Instant::now();
    while began.elapsed() < patience {
        match Box::pin(session.select("nodes", "", "", "")).await {
            Ok(nodes) if !nodes.iter().any(is_ready) => {}
            Err(error) if !error.is_forbidden() => return Err(error),
            _ => break,
        }
        tokio::time::sleep(limits::FIRST_NODE_POLL).await;
    }
    Ok(())
}

fn is_ready_node(node: &Node) -> bool {
    let mut conditions = node
        .status
        .iter()
        .flat_map(|it| it.conditions.iter().flatten());
    let mut taints = node.spec.iter().flat_map(|it| it.taints.iter().flatten());
    conditions.any(|it| it.type_ == "Ready" && it.status == "True")
        && taints.all(|it| it.key != "node.kubernetes.io/not-ready")
}

async fn target(session: &Session) -> Result<Target, OperationError> {
    let nodes = visible(session, "nodes", "", "").await?;
    let mut port_nodes = pontoon_compose::internal::PortNodes::default();
    port_nodes.note_nodes(&nodes);
    let nodes: Vec<Node> = nodes
        .into_iter()
        .filter_map(|it| serde_json::from_value(it).ok())
        .collect();
    let own = |path: &str| Here(session).text(Path::new(path)).unwrap_or_default();
    // Cloned machines share the second, and containers of one machine the first.
    let (boot, machine) = (
        own("/proc/sys/kernel/random/boot_id"),
        own("/etc/machine-id"),
    );
    let is_here = |node: &&Node| {
        let info = node.status.as_ref().and_then(|it| it.node_info.as_ref());
        !boot.is_empty()
            && info.is_some_and(|it| it.boot_id == boot.trim() && it.machine_id == machine.trim())
    };
    let name = |node: &Node| {
        node.metadata
            .labels
            .as_ref()?
            .get("kubernetes.io/hostname")
            .cloned()
    };
    let mut target = Target::default();
    target.namespace = session
        .namespace_is_given
        .then(|| session.namespace.clone());
    target.local_node = nodes.iter().find(is_here).and_then(name);
    target.port_nodes = port_nodes;
    target.server_nodes = servers::nodes(session, &nodes).await?;
    target.only_node = nodes.first().filter(|_| nodes.len() == 1).and_then(name);
    Ok(target)
}

impl Here<'_> {
    fn pasted(&self, path: &Path) -> Option<&str> {
        self.0
            .dotenv
            .as_deref()
            .filter(|_| path == Path::new("/.env"))
    }

    fn permit(&self) -> io::Result<()> {
        if self.0.is_confined() {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "the console has no files; use pontoon apply",
            ));
        }
        Ok(())
    }
}

impl Machine for Here<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        self.permit().ok()?;
        (self.0.variable)(name)
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        if self.pasted(path).is_some() {
            return Ok(Entry::File);
        }
        self.permit()?;
        Entry::of(fs::metadata(path))
    }

    fn access(&self, path: &Path) -> io::Result<Option<FileAccess>> {
        self.permit()?;
        Ok(FileAccess::of(&fs::metadata(path)?))
    }

    fn names(&self, path: &Path) -> io::Result<Vec<String>> {
        self.permit()?;
        let name = |entry: io::Result<fs::DirEntry>| -> io::Result<String> {
            entry?
                .file_name()
                .into_string()
                .map_err(|_| io::Error::other("a name in it is not UTF-8"))
        };
        fs::read_dir(path)?.map(name).collect()
    }

    fn bytes(&self, path: &Path) -> io::Result<Vec<u8>> {
        if let Some(text) = self.pasted(path) {
            return Ok(text.into());
        }
        self.permit()?;
        // Its error does not repeat the path.
        fs::metadata(path)?;
        files::bytes(path).map_err(|error| io::Error::other(error.to_string()))
    }

    fn text(&self, path: &Path) -> io::Result<String> {
        let bytes = self.bytes(path)?;
        let text =
            pontoon_api::text::read(&bytes).map_err(|error| io::Error::other(error.to_string()))?;
        Ok(text.into_owned())
    }
}
