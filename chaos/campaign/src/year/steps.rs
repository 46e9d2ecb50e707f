//! The kinds of step, and their order.
//!
//! To add one, add a variant to [`Kind`] and an arm to [`Step::act`]. A step ends its own fault, and
//! fails if the fault had no effect. The caller waits for the cluster and checks the invariants.

mod applications;
mod faults;
mod mistakes;
mod operations;
mod releases;

use crate::cluster::Cluster;
use crate::limits::MACHINES;
use anyhow::Result;
use clap::ValueEnum;
use mistakes::Sequel;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng, seq::SliceRandom as _};

/// docs/contributing/testing.md describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    Deploy,
    Load,
    Undo,
    Mistake,
    Backup,
    Restore,
    Drain,
    DeletedClaim,
    WrongRestore,
    Overlap,
    Firewall,
    OldImages,
    Reboot,
    PowerCut,
    Rename,
    Rollback,
    ReadOnlyDisk,
    Clone,
    Month,
    MonthsOff,
    ClockAhead,
    ClockBehind,
    RegistryDown,
    Upgrade,
    UpgradeUndo,
    UpgradeCut,
    BadRelease,
    CrashingRelease,
    ClusterReboot,
    AppErrors,
    DeletedService,
    BlockingPolicy,
    FullVolume,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) kind: Kind,
    pub(crate) machine: usize,
    /// Chooses among the forms of its kind.
    form: usize,
}

/// Each kind once, in the given order.
pub(crate) fn each_once(kinds: &[Kind], seed: u64) -> Vec<Step> {
    let mut random = SmallRng::seed_from_u64(seed);
    kinds
        .iter()
        .map(|it| Step::draw(*it, &mut random))
        .collect()
}

/// Shuffled rounds that each have all kinds. A shorter run is the beginning of a longer one.
///
/// The faults of applications end each round. They draw nothing, so they change no other step.
pub(crate) fn mixed(kinds: &[Kind], seed: u64, count: usize) -> Vec<Step> {
    let (mut random, mut steps) = (SmallRng::seed_from_u64(seed), Vec::new());
    let (last, shuffled): (Vec<Kind>, Vec<Kind>) =
        kinds.iter().partition(|it| it.is_of_application());
    let round = shuffled
        .iter()
        .flat_map(|it| std::iter::repeat_n(*it, it.weight()));
    let mut round: Vec<Kind> = round.collect();
    while steps.len() < count && !kinds.is_empty() {
        round.shuffle(&mut random);
        steps.extend(round.iter().map(|it| Step::draw(*it, &mut random)));
        steps.extend(last.iter().map(|&kind| Step {
            kind,
            machine: 0,
            form: 0,
        }));
    }
    steps.truncate(count);
    steps
}

impl Kind {
    pub(crate) fn name(self) -> String {
        let value = self.to_possible_value().expect("no variant is skipped");
        value.get_name().to_owned()
    }

    /// Whether the product promises that no request fails.
    pub(crate) fn is_seamless(self) -> bool {
        matches!(
            self,
            Self::Upgrade
                | Self::UpgradeUndo
                | Self::BadRelease
                | Self::CrashingRelease
                | Self::ClusterReboot
        )
    }

    pub(crate) fn is_of_application(self) -> bool {
        matches!(
            self,
            Self::AppErrors | Self::DeletedService | Self::BlockingPolicy | Self::FullVolume
        )
    }

    /// How often a round has it. Slow steps are rare.
    fn weight(self) -> usize {
        match self {
            Self::Deploy => 18,
            Self::Backup | Self::Month => 12,
            Self::Load | Self::Mistake => 9,
            Self::Undo | Self::Restore | Self::Drain => 6,
            Self::DeletedClaim | Self::WrongRestore | Self::Overlap => 6,
            Self::Reboot | Self::PowerCut | Self::BadRelease => 4,
            Self::Upgrade | Self::UpgradeUndo | Self::UpgradeCut => 1,
            Self::CrashingRelease | Self::ClusterReboot | Self::OldImages => 1,
            _ => 2,
        }
    }
}

impl Step {
    /// Returns a few words about the form that it took.
    pub(crate) fn act(self, cluster: &mut Cluster) -> Result<String> {
        let machine = self.machine;
        match self.kind {
            Kind::Deploy => cluster.deploy(0),
            Kind::Load => cluster.deploy_loaded(),
            Kind::Undo => cluster.deploy_and_undo(),
            Kind::Mistake => cluster.break_service(machine),
            Kind::Backup => cluster.back_up().map(|(id, _)| id),
            Kind::Restore => cluster.restore(machine),
            Kind::Drain => cluster.drain(machine),
            Kind::DeletedClaim => cluster.delete_claim(self.choose(&[
                Sequel::Nothing,
                Sequel::Drain,
                Sequel::PodRestarts,
            ])),
            Kind::WrongRestore => cluster.restore_and_undo(machine),
            Kind::Overlap => cluster.overlap(machine, self.choose(&[true, false])),
            Kind::Firewall => cluster.deny_port(machine),
            Kind::OldImages => cluster.claim_space_of_images(machine),
            Kind::Reboot => cluster.reboot(machine),
            Kind::PowerCut if self.choose(&[true, false, false]) => cluster.cut_all(),
            Kind::PowerCut => cluster.cut_one(machine),
            Kind::Rename => cluster.rename(machine),
            Kind::Rollback => cluster.roll_back(machine),
            Kind::ReadOnlyDisk => cluster.fail_disk(machine),
            Kind::Clone => cluster.start_clone(),
            Kind::Month => cluster.pass_month(machine),
            Kind::MonthsOff => cluster.stay_off(machine, self.choose(&[120, 400])),
            Kind::ClockAhead => cluster.boot_with_clock(machine, self.choose(&[70, 400, 4_000])),
            Kind::ClockBehind => cluster.boot_with_clock(machine, self.choose(&[-70, -20_000])),
            Kind::RegistryDown => cluster.move_without_registry(machine),
            Kind::Upgrade => cluster.upgrade(),
            Kind::UpgradeCut => cluster.upgrade_with_power_cut(machine),
            Kind::CrashingRelease => cluster.install_crashing_release(),
            Kind::UpgradeUndo => cluster.upgrade_and_undo(),
            Kind::BadRelease => cluster.offer_bad_release(self.choose(&releases::DEFECTS)),
            Kind::ClusterReboot => cluster.reboot_all(),
            Kind::AppErrors => cluster.break_shop("/break"),
            Kind::DeletedService => cluster.delete_service(),
            Kind::BlockingPolicy => cluster.block_site(),
            Kind::FullVolume => cluster.break_shop("/fill"),
        }
    }

    fn draw(kind: Kind, random: &mut SmallRng) -> Self {
        Self {
            kind,
            machine: random.random_range(0..MACHINES),
            form: usize::from(random.random::<u16>()),
        }
    }

    fn choose<T: Copy>(self, forms: &[T]) -> T {
        forms[self.form % forms.len()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_of_applications_change_no_other_step() {
        let mut kinds = Kind::value_variants().to_vec();
        let mut steps = mixed(&kinds, 1, 300);
        kinds.retain(|it| !it.is_of_application());
        steps.retain(|it| !it.kind.is_of_application());
        assert_eq!(mixed(&kinds, 1, steps.len()), steps);
        assert_eq!(mixed(&[Kind::FullVolume], 1, 2).len(), 2);
    }

    #[test]
    fn a_seed_repeats_its_steps_and_300_have_every_kind() {
        let kinds = Kind::value_variants();
        let steps = mixed(kinds, 1, 300);
        assert_eq!(steps.len(), 300);
        assert_eq!(mixed(kinds, 1, 70), steps[..70]);
        assert_ne!(mixed(kinds, 2, 300), steps);
        for kind in kinds {
            assert!(steps.iter().any(|it| it.kind == *kind), "{kind:?}");
        }
    }
}
