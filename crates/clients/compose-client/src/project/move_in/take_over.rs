//! Carries a take-over out. Whatever can fail early does so while Docker still runs the project.

use super::claims::{self, Claims};
use super::conflicts::Conflict;
use super::engine::{self, Engine};
use super::limits::{PROGRESS_LINE_PERIOD, PROGRESS_PERIOD};
use super::transfers::{Plan, Transfer};
use super::{MoveInOptions, images, tree};
use crate::{error::ComposeError, frontend::Frontend};
use crate::{
    error::REPEAT,
    project::{Project, refused},
};
use indicatif::HumanBytes;
use pontoon_client::messages::ApplySetRequest;
use pontoon_compose::PROJECT_LABEL;
use pontoon_copier::{Progress, Source};
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io, time::Instant};

/// A volume that is ready to be copied.
struct Job<'a> {
    transfer: &'a Transfer<'a>,
    to: PathBuf,
    bytes: u64,
}

impl Project {
    /// Does all of a take-over but the apply, in place of [`Project::build`].
    pub async fn take_over(
        &mut self,
        session: &Session,
        frontend: &mut dyn Frontend,
        flags: MoveInOptions,
    ) -> Result<(), ComposeError> {
        let survey = Box::pin(self.survey(session, frontend, flags)).await?;
        let plan = survey.plan()?;
        if let Some(first) = plan.copies.first() {
            check_rights(first).await?;
        }
        let _lock = lock(&plan)?;
        Box::pin(images::bring_all(self, session, frontend, &plan)).await?;
        Box::pin(images::keep_built(self, session, &plan, flags.builds)).await?;
        self.demands_images = true;
        Box::pin(self.build(session, frontend)).await?;
        self.need_images(frontend, &self.graph().choose(&[]).unwrap_or_default())?;
        for image in plan.images() {
            Box::pin(self.mark_stand_in(session, image)).await?;
        }
        Box::pin(self.rehearse(session)).await?;
        // The images may have added volumes.
        let survey = Box::pin(self.survey(session, frontend, flags)).await?;
        let plan = survey.plan()?;
        super::report(frontend, left_behind(&plan), flags)?;
        Box::pin(self.switch(session, frontend, &plan)).await
    }

    async fn rehearse(&self, session: &Session) -> Result<(), ComposeError> {
        let request = ApplySetRequest {
            objects: self
                .objects()
                .iter()
                .map(|it| bytes::Bytes::from(it.0.to_string()))
                .collect(),
            namespace: self.namespace.clone(),
            options: Some(session.write_options(true)),
            ..ApplySetRequest::default()
        };
        let Err(refusal) = Box::pin(session.client.apply_set(request)).await else {
            return Ok(());
        };
        Err(match refusal.object.and_then(|it| self.objects().get(it)) {
            Some((_, at)) => refused(at.says(refusal.error.to_string())),
            None => refusal.error.into(),
        })
    }

    async fn switch(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
        plan: &Plan<'_>,
    ) -> Result<(), ComposeError> {
        let sources = sources(plan)?;
        let mut patterns: BTreeMap<&str, &str> = BTreeMap::new();
        for &source in &sources {
            let first = source
                .service
                .mounts
                .get(source.target)
                .and_then(|it| it.claim.as_deref());
            patterns.extend(source.claim.as_deref().zip(first));
        }
        let claims = Claims {
            session,
            project: self,
            names: patterns.keys().copied().collect(),
            patterns,
            holder: claims::holder_name(&plan.survey.footprint.project),
        };
        let done = Box::pin(self.stop_and_copy(frontend, plan, &claims, &sources)).await;
        // The project can start beside this pod.
        if !sources.is_empty()
            && let Err(error) = Box::pin(claims.release()).await
        {
            frontend.note(&format!(
                "Warning: the pod {} was not deleted: {error}",
                claims.holder
            ));
        }
        done
    }

    /// After a failure, Docker runs what it ran before.
    async fn stop_and_copy(
        &self,
        frontend: &mut dyn Frontend,
        plan: &Plan<'_>,
        claims: &Claims<'_>,
        sources: &[&Transfer<'_>],
    ) -> Result<(), ComposeError> {
        let mut jobs = Vec::new();
        if !sources.is_empty() {
            frontend.note("Preparing the volumes. Docker has not been stopped yet.");
            jobs = Box::pin(prepare(claims, sources)).await?;
        }
        // Before the stop, so that an interrupted command has printed it too.
        self.tell_way_back(claims.session, frontend, plan);
        let mut done = Box::pin(copy_at_rest(frontend, plan, &jobs)).await;
        if done.is_ok() {
            done = Box::pin(claims.mark_verified()).await;
        } else {
            // The copies may have filled the disk that Docker needs.
            for job in &jobs {
                if let Err(error) = tree::clear(&job.to) {
                    frontend.note(&format!(
                        "Warning: an incomplete copy stays in {}: {error}",
                        job.to.display()
                    ));
                }
            }
        }
        if done.is_err() {
            Box::pin(start_again(frontend, plan)).await;
        }
        done
    }

    fn tell_way_back(&self, session: &Session, frontend: &mut dyn Frontend, plan: &Plan<'_>) {
        let selector = format!("{PROJECT_LABEL}={}", self.name);
        frontend.note("The way back to Docker:");
        // Deleting the pods waits until they have stopped.
        for kinds in ["deployments,daemonsets,jobs,services,ingresses", "pods"] {
            let command = suggest!(
                session.program() => "delete -n {} {} -l {}", self.namespace, kinds, selector
            );
            frontend.note(&format!("  {command}"));
        }
        for command in plan.docker_commands() {
            frontend.note(&format!("  {command}"));
        }
        frontend.note("Docker's volumes then have the data from before the take-over.");
        for path in plan.paths() {
            frontend.note(&format!(
                "{} has the newest data, so never run both at once.",
                path.display()
            ));
        }
    }
}

impl Job<'_> {
    async fn copy(&self, frontend: &mut dyn Frontend) -> Result<(), ComposeError> {
        // People move a volume to another disk, and leave a link.
        let from = self.transfer.volume.mountpoint.canonicalize();
        let from = from.map_err(|error| self.transfer.refusal(error, REPEAT))?;
        let (source, target) = (from.clone(), self.to.clone());
        let copy =
            move |done: &Progress| pontoon_copier::copy(Source::Host, &source, &target, done);
        let mut index = self.run(frontend, "Copying", copy).await?;
        let to = self.to.clone();
        let verify = move |done: &Progress| {
            pontoon_copier::verify(&mut index, &from, &Progress::default())?;
            pontoon_copier::verify(&mut index, &to, done)
        };
        self.run(frontend, "Verifying", verify).await
    }

    async fn run<T: Send + 'static>(
        &self,
        frontend: &mut dyn Frontend,
        doing: &str,
        work: impl FnOnce(&Progress) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ComposeError> {
        let (title, total) = (format!("{doing} {}", self.transfer), HumanBytes(self.bytes));
        frontend.note(&format!("{title}, {total}."));
        let progress = frontend.progress(title.clone());
        let (done, mut last_line) = (Arc::new(Progress::default()), Instant::now());
        let counter = Arc::clone(&done);
        let mut task = tokio::task::spawn_blocking(move || work(&counter));
        loop {
            if let Ok(result) = tokio::time::timeout(PROGRESS_PERIOD, &mut task).await {
                let result = result.unwrap_or_else(|error| Err(io::Error::other(error)));
                return result.map_err(|error| self.transfer.refusal(error, REPEAT));
            }
            let state = format!("{title}: {} of {total}", HumanBytes(done.read_bytes()));
            if !frontend.shows_progress() && last_line.elapsed() >= PROGRESS_LINE_PERIOD {
                frontend.note(&state);
                last_line = Instant::now();
            }
            progress(state);
        }
    }
}

pub(super) fn docker_failed(error: io::Error) -> ComposeError {
    ComposeError::Docker { error }
}

async fn check_rights(transfer: &Transfer<'_>) -> Result<(), ComposeError> {
    if !rustix::process::geteuid().is_root() {
        return Err(transfer.refusal(
            "only root can read it, and keep its files' owners",
            "run the command with sudo",
        ));
    }
    let options = engine::ask(&["info", "--format={{.SecurityOptions}}"]).await;
    if options.map_err(docker_failed)?.contains("name=userns") {
        return Err(transfer.refusal(
            "Docker's userns-remap has shifted its files' owners",
            "apply with --ignore-conflicts, and restore a dump",
        ));
    }
    Ok(())
}

/// Keeps a second take-over of these volumes out, for as long as the files are open.
fn lock(plan: &Plan<'_>) -> Result<BTreeMap<PathBuf, fs::File>, ComposeError> {
    let mut locks = BTreeMap::new();
    for copy in &plan.copies {
        // A container may lock the volume's own directory.
        let home = copy.volume.mountpoint.join("..");
        if let std::collections::btree_map::Entry::Vacant(entry) = locks.entry(home) {
            let file = fs::File::open(entry.key()).map_err(|error| copy.refusal(error, REPEAT))?;
            file.try_lock()
                .map_err(|error| copy.refusal(error, "wait for the other take-over"))?;
            entry.insert(file);
        }
    }
    Ok(locks)
}

fn is_empty(transfer: &Transfer<'_>) -> bool {
    fs::read_dir(&transfer.volume.mountpoint).is_ok_and(|mut all| all.next().is_none())
}

fn left_behind(plan: &Plan<'_>) -> Vec<Conflict> {
    let left = plan
        .copies
        .iter()
        .filter(|it| it.claim.is_none() && !is_empty(it));
    let conflict = |it: &Transfer<'_>| Conflict {
        remark: it.at.says(format!(
            "{it} is not copied, because the service has no PVC at that path"
        )),
        hint: "mount a volume there",
        is_fatal: true,
    };
    left.map(conflict).collect()
}

/// One volume for each place.
fn sources<'a>(plan: &'a Plan<'a>) -> Result<Vec<&'a Transfer<'a>>, ComposeError> {
    let mut places: BTreeMap<(&str, &str), &Transfer<'_>> = BTreeMap::new();
    for copy in &plan.copies {
        let Some(claim) = copy.claim.as_deref() else {
            continue;
        };
        let place = (claim, copy.sub_path);
        match places.get(&place).copied() {
            Some(_) if is_empty(copy) => {}
            Some(other) if !is_empty(other) => {
                return Err(copy.refusal(
                    format!("{other} goes to the PVC {claim} too"),
                    "scale the service to one container in Docker first",
                ));
            }
            _ => {
                places.insert(place, copy);
            }
        }
    }
    Ok(places.into_values().collect())
}

/// Gets an empty directory with enough disk space for each volume.
async fn prepare<'a>(
    claims: &Claims<'_>,
    sources: &[&'a Transfer<'a>],
) -> Result<Vec<Job<'a>>, ComposeError> {
    claims.check_unawaited()?;
    Box::pin(claims.hold()).await?;
    let mut roots = Vec::new();
    for transfer in sources {
        roots
            .push(Box::pin(claims.directory(transfer.claim.as_deref().unwrap_or_default())).await?);
    }
    Box::pin(claims.check_unused()).await?;
    for root in &roots {
        tree::clear(root).map_err(ComposeError::file(root))?;
    }
    let (mut jobs, mut needs) = (Vec::new(), BTreeMap::<u64, u64>::new());
    for (&transfer, root) in sources.iter().zip(roots) {
        let failed = |error: io::Error| transfer.refusal(error, REPEAT);
        let from = &transfer.volume.mountpoint;
        let home = fs::metadata(root.join("..")).map_err(failed)?;
        if fs::metadata(from.join("..")).map_err(failed)?.uid() != home.uid() {
            return Err(transfer.refusal(
                "Docker and the node run as different users, so the files would have wrong owners",
                "run the node as Docker's user, which is usually root",
            ));
        }
        let bytes = tree::size(from).map_err(failed)?;
        let disk = rustix::fs::statvfs(&root).map_err(|error| failed(error.into()))?;
        let (need, free) = (
            needs.entry(home.dev()).or_default(),
            disk.f_bavail * disk.f_frsize,
        );
        *need += bytes;
        if *need > free {
            return Err(transfer.refusal(
                format!("the copies need {}, and {} has {} free", HumanBytes(*need), root.display(), HumanBytes(free)),
                "free disk space and repeat the command. For a larger x-pontoon size, delete the PVC first",
            ));
        }
        let to = root.join(transfer.sub_path);
        fs::create_dir_all(&to).map_err(failed)?;
        jobs.push(Job {
            transfer,
            to,
            bytes,
        });
    }
    Ok(jobs)
}

async fn copy_at_rest(
    frontend: &mut dyn Frontend,
    plan: &Plan<'_>,
    jobs: &[Job<'_>],
) -> Result<(), ComposeError> {
    Box::pin(stop(frontend, plan)).await?;
    let starts = Box::pin(last_starts(plan)).await?;
    for job in jobs {
        job.copy(frontend).await?;
    }
    if Box::pin(last_starts(plan)).await? != starts {
        return Err(ComposeError::StartedDuringCopy);
    }
    Ok(())
}

/// Undoes [`stop`]. A container that fails does not hold the others back.
async fn start_again(frontend: &mut dyn Frontend, plan: &Plan<'_>) {
    for container in &plan.survey.engine.containers {
        if plan.survey.owns(container)
            && let Some(policy) = container.restart()
            && let Err(error) = engine::ask(&["update", "--restart", &policy, &container.id]).await
        {
            frontend.note(&format!(
                "Warning: {} did not get its restart policy back: {error}",
                container.name()
            ));
        }
    }
    for (_, container) in &plan.containers {
        if container.state.running {
            let name = container.name();
            frontend.note(&format!("Starting the Docker container {name} again."));
            if let Err(error) = engine::run(&["start", &container.id]).await {
                frontend.note(&format!("Warning: {name} did not start: {error}"));
            }
        }
    }
}

async fn stop(frontend: &mut dyn Frontend, plan: &Plan<'_>) -> Result<(), ComposeError> {
    // At a boot, Docker starts also a stopped container that has `restart: always`.
    for container in &plan.survey.engine.containers {
        if plan.survey.owns(container) && container.restart().is_some() {
            engine::ask(&["update", "--restart=no", &container.id])
                .await
                .map_err(docker_failed)?;
        }
    }
    for (_, container) in plan.containers.iter().rev() {
        if container.state.running {
            frontend.note(&format!(
                "Stopping the Docker container {}.",
                container.name()
            ));
            engine::run(&["stop", &container.id])
                .await
                .map_err(docker_failed)?;
        }
    }
    Ok(())
}

/// When each container started that could change the data. It refuses if one runs.
async fn last_starts(plan: &Plan<'_>) -> Result<BTreeMap<String, String>, ComposeError> {
    let engine = Engine::read().await.map_err(docker_failed)?;
    let is_copied = |name: &str| plan.copies.iter().any(|it| it.volume.name == name);
    let mut starts = BTreeMap::new();
    for container in engine.containers {
        if plan.survey.owns(&container)
            || container
                .mounts()
                .iter()
                .any(|it| it.is_writable && is_copied(&it.name))
        {
            if container.state.running {
                return Err(ComposeError::StartedAgain {
                    container: container.name().to_owned(),
                });
            }
            starts.insert(container.id, container.state.started_at);
        }
    }
    Ok(starts)
}
