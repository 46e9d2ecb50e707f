//! Which container gets which devices.

use crate::plugin::Plugin;
use crate::proto::{Choice, Choices, Pick, Picks};
use crate::{Devices, Resource};
use pontoon_runtime::{Mount, records};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// What a container that is about to start needs of one resource.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The pod's uid.
    pub pod: &'a str,
    /// The container's name.
    pub container: &'a str,
    /// Whether it ends before the pod's next container starts, which may then have its devices.
    pub is_init: bool,
    /// The resource's name.
    pub resource: &'a str,
    /// How many devices.
    pub count: usize,
}

/// The devices of one container, for all its attempts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Grant {
    ids: Vec<String>,
    is_init: bool,
    /// Variables that the plugin sets.
    pub env: BTreeMap<String, String>,
    /// Device files and other files of the node.
    pub mounts: Vec<Mount>,
    /// Names of [CDI](crate::cdi) devices.
    #[serde(default)]
    pub cdi: Vec<String>,
}

/// The grants of one pod and one resource, by container.
type Grants = BTreeMap<String, Grant>;

/// Why a container has to wait for its devices.
#[derive(Debug, thiserror::Error)]
pub enum AllocateError {
    /// The plugin is away.
    #[error("its device plugin has not registered")]
    NoPlugin,
    /// Others have the devices, or they are broken.
    #[error("only {0} healthy devices are free")]
    TooFew(usize),
    /// A device that the container had before is broken or gone.
    #[error("its device {0} is not healthy")]
    Unhealthy(String),
    /// The plugin refuses, or its answer cannot be used.
    #[error("its device plugin failed: {0:.500}")]
    Plugin(String),
    /// The record of a pod's devices cannot be read or written.
    #[error("{0}")]
    Record(String),
}

impl From<tonic::Status> for AllocateError {
    fn from(status: tonic::Status) -> Self {
        Self::Plugin(status.message().to_owned())
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> AllocateError {
    move |error| AllocateError::Record(format!("{}: {error}", path.display()))
}

fn file(pod: &Path, resource: &str) -> PathBuf {
    pod.join("devices")
        .join(resource.replace('/', "_") + ".json")
}

fn read(file: &Path) -> Result<Grants, AllocateError> {
    Ok(records::read_record(file)
        .map_err(at(file))?
        .unwrap_or_default())
}

impl Devices {
    /// Gives a container its devices: the same at each of its starts. `None` for a resource that
    /// never had a plugin here; an operator may have written that one into the Node.
    ///
    /// # Errors
    /// Each [`AllocateError`] may pass.
    pub async fn allocate(&self, request: Request<'_>) -> Result<Option<Grant>, AllocateError> {
        let Some(resource) = self.resources.borrow().get(request.resource).cloned() else {
            return Ok(None);
        };
        let mut plugin = resource.plugin.clone().ok_or(AllocateError::NoPlugin)?;
        let grant = self.grant(request, &resource, &mut plugin).await?;
        if let Some(id) = grant
            .ids
            .iter()
            .find(|id| resource.health.get(*id) != Some(&true))
        {
            return Err(AllocateError::Unhealthy(id.clone()));
        }
        if plugin.options.pre_start {
            let ids = grant.ids.clone();
            plugin.client.pre_start_container(Pick { ids }).await?;
        }
        Ok(Some(grant))
    }

    /// The few small files are read and written in place, so that no write outlives the turn of a
    /// caller who gives up.
    async fn grant(
        &self,
        request: Request<'_>,
        resource: &Resource,
        plugin: &mut Plugin,
    ) -> Result<Grant, AllocateError> {
        let _turn = resource.turn.lock().await;
        let file = file(&self.pods.join(request.pod), request.resource);
        let mut own = read(&file)?;
        if let Some(grant) = own.get(request.container) {
            return Ok(grant.clone());
        }
        file.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .map_err(at(&file))?;
        let taken = self.taken(request.resource)?;
        let held = |id: &String, is_init: bool| {
            own.values()
                .any(|it| it.is_init == is_init && it.ids.contains(id))
        };
        let (mut reused, mut free) = (Vec::new(), Vec::new());
        for (id, _) in resource.health.iter().filter(|(_, healthy)| **healthy) {
            if !taken.contains(id) {
                free.push(id.clone());
            } else if held(id, true) && !held(id, false) {
                reused.push(id.clone());
            }
        }
        let ids = plugin.choose(reused, free, request.count).await?;
        let grant = plugin.set_up(ids, request.is_init).await?;
        own.insert(request.container.to_owned(), grant.clone());
        records::write_record(&file, &own).map_err(at(&file))?;
        Ok(grant)
    }

    fn taken(&self, resource: &str) -> Result<BTreeSet<String>, AllocateError> {
        let mut taken = BTreeSet::new();
        for pod in fs::read_dir(&self.pods).map_err(at(&self.pods))? {
            let grants = read(&file(&pod.map_err(at(&self.pods))?.path(), resource))?;
            taken.extend(grants.into_values().flat_map(|grant| grant.ids));
        }
        Ok(taken)
    }
}

impl Plugin {
    /// First what the pod has already, because the scheduler counts it so. Then the free devices
    /// that the plugin prefers.
    async fn choose(
        &mut self,
        reused: Vec<String>,
        mut free: Vec<String>,
        count: usize,
    ) -> Result<Vec<String>, AllocateError> {
        if reused.len() + free.len() < count {
            return Err(AllocateError::TooFew(reused.len() + free.len()));
        }
        if self.options.prefers && reused.len() < count {
            let containers = vec![Choice {
                available: [&reused[..], &free[..]].concat(),
                must_include: reused.clone(),
                size: i32::try_from(count).unwrap_or(i32::MAX),
            }];
            let picks = self
                .client
                .get_preferred_allocation(Choices { containers })
                .await?;
            let picks = picks.into_inner().containers.into_iter();
            let preferred: BTreeSet<String> = picks.flat_map(|pick| pick.ids).collect();
            free.sort_by_key(|id| !preferred.contains(id));
        }
        Ok(reused.into_iter().chain(free).take(count).collect())
    }

    async fn set_up(&mut self, ids: Vec<String>, is_init: bool) -> Result<Grant, AllocateError> {
        let wrong = |why: &str| AllocateError::Plugin(why.to_owned());
        let containers = vec![Pick { ids: ids.clone() }];
        let answer = self
            .client
            .allocate(Picks { containers })
            .await?
            .into_inner();
        let setup = answer.containers.into_iter().next();
        let setup = setup.ok_or_else(|| wrong("it answered for no container"))?;
        let files = setup.files.into_iter().map(|it| {
            (
                it.host_path,
                it.container_path,
                !it.permissions.contains('w'),
            )
        });
        let others = setup
            .mounts
            .into_iter()
            .map(|it| (it.host_path, it.container_path, it.read_only));
        let mounts: Vec<Mount> = files
            .chain(others)
            .map(|(host, container, read_only)| Mount {
                host_path: host.into(),
                container_path: container.into(),
                read_only,
            })
            .collect();
        if mounts
            .iter()
            .any(|it| it.host_path.is_relative() || it.container_path.is_relative())
        {
            return Err(wrong("it answered with a path that is not absolute"));
        }
        Ok(Grant {
            ids,
            is_init,
            env: setup.env,
            mounts,
            cdi: setup.cdi.into_iter().map(|it| it.name).collect(),
        })
    }
}
