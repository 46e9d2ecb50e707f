//! ResourceClaims on a node (KEP-4381). A driver prepares a claim for its first pod, and undoes that
//! after its last.
//!
//! Invariants:
//! - a pod's hold is on the disk before the driver is called, and goes after the driver has undone
//!   its work;
//! - a claim has one call to a driver at a time;
//! - a device is not prepared for a claim while another claim holds it. The cluster allocates it
//!   again as soon as a pod has ended, which is before its node has let go;
//! - a release writes nothing, so it works on a full disk.
//!
//! The few small files are written in place, so that no write outlives the turn of a caller who
//! gives up.

mod driver;
mod error;

use crate::limits::CLAIM_TIMEOUT;
use driver::Connection;
use error::ClaimError;
use parking_lot::Mutex;
use pontoon_runtime::records;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::{fs, io};
use tokio::sync::{Mutex as Turn, watch};

pub use driver::Driver;

/// The part of an allocated claim that one driver has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Claim {
    /// The claim's namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// The driver's name.
    pub driver: String,
    /// Names of its devices, or shares of them, that no other claim of the driver may have.
    pub devices: BTreeSet<String>,
}

/// A prepared device.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Device {
    requests: Vec<String>,
    /// Its names in [CDI](crate::cdi).
    pub cdi: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Hold {
    pod: String,
    claim: Claim,
}

/// A driver's answer. It holds until the machine starts again.
#[derive(Serialize, Deserialize)]
struct Prepared {
    boot: String,
    devices: Vec<Device>,
}

/// The claims and the DRA drivers of one node.
#[derive(Debug)]
pub struct Claims {
    /// Those that are registered, the newest last.
    pub drivers: watch::Sender<Vec<Driver>>,
    directory: PathBuf,
    boot: String,
    holds: Mutex<Vec<Hold>>,
    turns: Mutex<BTreeMap<String, Weak<Turn<()>>>>,
}

impl Device {
    /// Whether a container that names this request gets it. An empty name stands for all.
    #[must_use]
    pub fn serves(&self, request: &str) -> bool {
        let is_it = |name: &String| name.split('/').next() == Some(request);
        request.is_empty() || self.requests.is_empty() || self.requests.iter().any(is_it)
    }
}

impl Claim {
    fn key(&self) -> String {
        format!("{}_{}", self.uid, self.driver)
    }
}

impl Claims {
    /// Reads what earlier agents have left in `directory`. `boot` differs after each start of the
    /// machine. Blocks.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn open(directory: PathBuf, boot: String) -> io::Result<Self> {
        let mut holds = Vec::new();
        let entries = directory.try_exists()?.then(|| fs::read_dir(&directory));
        for entry in entries.transpose()?.into_iter().flatten() {
            let path = entry?.path();
            if path.extension().is_some_and(|it| it == "hold") {
                let hold = records::read_record::<Hold>(&path).map_err(at(&path));
                holds.extend(hold.map_err(io::Error::other)?);
            }
        }
        Ok(Self {
            drivers: watch::Sender::default(),
            directory,
            boot,
            holds: Mutex::new(holds),
            turns: Mutex::default(),
        })
    }

    /// The uids of the pods that hold a claim.
    #[must_use]
    pub fn pods(&self) -> BTreeSet<String> {
        self.holds.lock().iter().map(|it| it.pod.clone()).collect()
    }

    /// The devices of a claim that is reserved for the pod of this uid. One that is prepared needs no
    /// driver.
    ///
    /// # Errors
    /// A sentence. The cause may pass, and the pod must be [released](Self::release) all the same.
    pub async fn prepare(&self, pod: &str, claim: &Claim) -> Result<Vec<Device>, String> {
        let work = async {
            if ![pod, &claim.uid, &claim.driver]
                .into_iter()
                .all(records::is_file_name)
            {
                return Err(ClaimError::FileName);
            }
            let file = self.answer_file(claim);
            // The call is idempotent, so it replaces an answer that cannot be read.
            if let Ok(Some(Prepared { boot, devices })) = records::read_record(&file)
                && boot == self.boot
            {
                return self.hold(pod, claim).map(|()| devices);
            }
            // A pod whose driver never came must be able to go without it.
            let driver = self.connect(&claim.driver).await?;
            self.hold(pod, claim)?;
            let prepared = Prepared {
                devices: driver.prepare(claim).await?,
                boot: self.boot.clone(),
            };
            records::write_record(&file, &prepared).map_err(at(&file))?;
            Ok(prepared.devices)
        };
        self.in_turn(claim, "prepared", Box::pin(work)).await
    }

    /// Has the driver asked again at the next start, because what it has prepared is gone.
    ///
    /// # Errors
    /// When the record of its answer cannot be removed.
    pub fn invalidate(&self, claim: &Claim) -> Result<(), String> {
        remove(&self.answer_file(claim)).map_err(|error| error.to_string())
    }

    /// Ends the holds of a pod whose containers have ended.
    ///
    /// # Errors
    /// The first failure, as a sentence. The other claims are released.
    pub async fn release(&self, pod: &str) -> Result<(), String> {
        let own: Vec<Hold> = self
            .holds
            .lock()
            .iter()
            .filter(|it| it.pod == pod)
            .cloned()
            .collect();
        let mut outcome = Ok(());
        for hold in own {
            let work = Box::pin(self.let_go(&hold));
            outcome = outcome.and(self.in_turn(&hold.claim, "released", work).await);
        }
        outcome
    }

    async fn let_go(&self, hold: &Hold) -> Result<(), ClaimError> {
        let claim = &hold.claim;
        let is_last = self
            .holds
            .lock()
            .iter()
            .filter(|it| it.claim == *claim)
            .eq([hold]);
        if is_last {
            let driver = self.connect(&claim.driver).await?;
            // A call that fails may have undone a part.
            remove(&self.answer_file(claim))?;
            driver.unprepare(claim).await?;
        }
        remove(&self.hold_file(hold))?;
        self.holds.lock().retain(|it| it != hold);
        Ok(())
    }

    fn hold(&self, pod: &str, claim: &Claim) -> Result<(), ClaimError> {
        let hold = Hold {
            pod: pod.to_owned(),
            claim: claim.clone(),
        };
        let mut holds = self.holds.lock();
        if holds.contains(&hold) {
            return Ok(());
        }
        let mut others = holds
            .iter()
            .filter(|it| it.claim != *claim && it.claim.driver == claim.driver);
        if let Some(other) = others
            .find(|it| it.claim.uid == claim.uid || !it.claim.devices.is_disjoint(&claim.devices))
        {
            return Err(ClaimError::Held {
                pod: other.pod.clone(),
            });
        }
        let file = self.hold_file(&hold);
        records::make_private_directory(&self.directory)
            .and_then(|()| records::write_record(&file, &hold))
            .map_err(at(&file))?;
        holds.push(hold);
        Ok(())
    }

    async fn connect(&self, name: &str) -> Result<Connection, ClaimError> {
        let drivers = self.drivers.borrow().clone();
        for driver in drivers.iter().rev() {
            if driver.name == name
                && let Some(connection) = driver.connect().await
            {
                return Ok(connection);
            }
        }
        Err(ClaimError::NotRegistered)
    }

    async fn in_turn<T>(
        &self,
        claim: &Claim,
        done: &str,
        work: impl Future<Output = Result<T, ClaimError>>,
    ) -> Result<T, String> {
        let turn = {
            let mut turns = self.turns.lock();
            turns.retain(|_, turn| turn.strong_count() > 0);
            let known = turns.entry(claim.key()).or_default();
            let turn = known.upgrade().unwrap_or_default();
            *known = Arc::downgrade(&turn);
            turn
        };
        let outcome = tokio::time::timeout(CLAIM_TIMEOUT, async {
            let _turn = turn.lock().await;
            work.await
        });
        let outcome = outcome.await.unwrap_or_else(|_| Err(ClaimError::Timeout));
        let Claim { name, driver, .. } = claim;
        outcome.map_err(|why| {
            let why = why.to_string();
            format!("the DRA driver {driver} has not {done} resourceclaim {name}: {why:.500}")
        })
    }

    fn answer_file(&self, claim: &Claim) -> PathBuf {
        self.directory.join(claim.key() + ".prepared")
    }

    fn hold_file(&self, hold: &Hold) -> PathBuf {
        self.directory
            .join(format!("{}_{}.hold", hold.claim.key(), hold.pod))
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> ClaimError {
    move |error| ClaimError::File {
        path: path.to_owned(),
        error,
    }
}

fn remove(path: &Path) -> Result<(), ClaimError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(at(path)(error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
