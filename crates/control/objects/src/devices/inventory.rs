//! The devices that ResourceSlices offer, by pool.

use super::amount;
use k8s_openapi::api::core::v1::NodeSelector;
use k8s_openapi::api::resource::v1::{
    Device, DeviceAttribute, DeviceRequestAllocationResult, ResourceSlice, ResourceSliceSpec,
};
use pontoon_api::Resource as _;
use pontoon_api::quantity::Quantity;
use pontoon_state::{DecodeError, Object, Summary, View};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The name of a device in the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DeviceId {
    /// Its driver.
    pub driver: Arc<str>,
    /// Its pool.
    pub pool: Arc<str>,
    /// Its name in the pool.
    pub name: Arc<str>,
}

/// A device of a slice.
#[derive(Debug)]
#[non_exhaustive]
pub struct Offered {
    /// Its name.
    pub id: DeviceId,
    /// What the slice says of it. It has the slice's `nodeName`.
    pub device: Device,
    /// Its own selector, or that of the slice.
    pub nodes: Option<Arc<NodeSelector>>,
    /// What it takes of its pool's counters while it is allocated.
    pub(super) consumes: Counters,
}

/// Amounts by counter set and counter.
type Counters = BTreeMap<(String, String), Quantity>;

/// The slices of the newest generation of a pool.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Pool {
    /// In the order of the slices' names, and then in the driver's.
    pub devices: Vec<Arc<Offered>>,
    /// Why nothing may be allocated from it, such as `is incomplete`.
    pub flaw: Option<&'static str>,
    pub(super) counters: Counters,
    by_name: BTreeMap<Arc<str>, usize>,
}

/// All pools, by driver and name.
#[derive(Debug)]
pub struct Inventory(BTreeMap<(Arc<str>, Arc<str>), Arc<Pool>>);

struct Slice {
    /// Without its devices and its selector.
    spec: ResourceSliceSpec,
    devices: Vec<Arc<Offered>>,
}

impl DeviceId {
    /// The device of a result.
    #[must_use]
    pub fn of(result: &DeviceRequestAllocationResult) -> Self {
        Self::new(&result.driver, &result.pool, &result.device)
    }

    fn new(driver: &str, pool: &str, name: &str) -> Self {
        Self {
            driver: driver.into(),
            pool: pool.into(),
            name: name.into(),
        }
    }
}

impl fmt::Display for DeviceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.driver, self.pool, self.name)
    }
}

impl Offered {
    /// Whether several claims can have shares of it.
    #[must_use]
    pub fn is_shareable(&self) -> bool {
        self.device.allow_multiple_allocations == Some(true)
    }

    /// An attribute by `DOMAIN/NAME`. A slice may leave out the domain of its driver.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&DeviceAttribute> {
        let all = self.device.attributes.as_ref()?;
        all.get(name)
            .or_else(|| all.get(name.strip_prefix(&*self.id.driver)?.strip_prefix('/')?))
    }
}

impl Inventory {
    /// The view keeps it until a slice changes. A slice that cannot be read is missing from its pool.
    #[must_use]
    pub fn of(view: &View) -> Arc<Self> {
        view.derived(&[ResourceSlice::RESOURCE], |view, _| {
            let mut pools = BTreeMap::<(Arc<str>, Arc<str>), Vec<_>>::new();
            let all = view.of::<ResourceSlice>().list(None);
            for slice in all.filter_map(|it| it.summary::<Slice>().ok()) {
                let name = ((*slice.spec.driver).into(), (*slice.spec.pool.name).into());
                pools.entry(name).or_default().push(slice);
            }
            Self(
                pools
                    .into_iter()
                    .map(|(name, slices)| (name, Arc::new(Pool::of(slices))))
                    .collect(),
            )
        })
    }

    /// In the order of their names.
    pub fn pools(&self) -> impl Iterator<Item = &Arc<Pool>> {
        self.0.values()
    }

    /// A device with its pool.
    #[must_use]
    pub fn find(&self, id: &DeviceId) -> Option<(&Pool, &Offered)> {
        let pool = self.0.get(&(id.driver.clone(), id.pool.clone()))?;
        Some((pool, &pool.devices[*pool.by_name.get(&id.name)?]))
    }
}

impl Pool {
    fn of(mut slices: Vec<Arc<Slice>>) -> Self {
        let newest = slices.iter().map(|it| it.spec.pool.generation).max();
        slices.retain(|it| Some(it.spec.pool.generation) == newest);
        let (mut pool, mut sets) = (Self::default(), BTreeSet::new());
        for set in slices
            .iter()
            .flat_map(|it| it.spec.shared_counters.iter().flatten())
        {
            if !sets.insert(&set.name) {
                pool.flaw = Some("has a counter set twice");
            }
            for (name, counter) in &set.counters {
                pool.counters
                    .insert((set.name.clone(), name.clone()), amount(&counter.value));
            }
        }
        for (index, it) in slices.iter().flat_map(|it| &it.devices).enumerate() {
            if pool.by_name.insert(it.id.name.clone(), index).is_some() {
                pool.flaw = Some("has a device twice");
            }
            if it
                .consumes
                .keys()
                .any(|name| !pool.counters.contains_key(name))
            {
                pool.flaw = Some("lacks a counter that a device consumes");
            }
            pool.devices.push(it.clone());
        }
        let mut counts = slices.iter().map(|it| it.spec.pool.resource_slice_count);
        if counts.any(|it| usize::try_from(it) != Ok(slices.len())) {
            pool.flaw = Some("is incomplete");
        }
        pool
    }
}

impl Summary for Slice {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let mut spec = object.content::<ResourceSlice>()?.spec;
        let nodes = spec.node_selector.take().map(Arc::new);
        let devices = spec.devices.take().into_iter().flatten().map(|mut device| {
            device.node_name = device.node_name.or_else(|| spec.node_name.clone());
            let mut consumes = Counters::new();
            for set in device.consumes_counters.iter().flatten() {
                for (name, counter) in &set.counters {
                    consumes.insert(
                        (set.counter_set.clone(), name.clone()),
                        amount(&counter.value),
                    );
                }
            }
            Arc::new(Offered {
                id: DeviceId::new(&spec.driver, &spec.pool.name, &device.name),
                nodes: device
                    .node_selector
                    .take()
                    .map(Arc::new)
                    .or_else(|| nodes.clone()),
                device,
                consumes,
            })
        });
        Ok(Self {
            devices: devices.collect(),
            spec,
        })
    }
}
