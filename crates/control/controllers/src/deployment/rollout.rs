//! From the old sets to the new one: RollingUpdate and Recreate.

use super::{Revisions, Rollout, Set};
use crate::controller::{Plan, PlanError};
use crate::pod::{self, Availability, Summarized};
use crate::replica_set;
use crate::workload::count;
use k8s_openapi::api::apps::v1::RollingUpdateDeployment;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_state::Object;
use std::sync::Arc;

/// A number or a share of the replicas. Surge rounds up and unavailability down, as Kubernetes documents the fields.
pub(crate) fn resolve(value: Option<&IntOrString>, replicas: i32, up: bool) -> i32 {
    match value {
        None => resolve(Some(&IntOrString::String("25%".into())), replicas, up),
        Some(IntOrString::Int(number)) => (*number).max(0),
        Some(IntOrString::String(text)) => {
            let percent: i64 = text
                .strip_suffix('%')
                .and_then(|percent| percent.parse().ok())
                .unwrap_or(0);
            let share = percent * i64::from(replicas);
            let whole = if up { (share + 99) / 100 } else { share / 100 };
            i32::try_from(whole).unwrap_or(i32::MAX)
        }
    }
}

/// What one set asks for and has.
#[derive(Debug, Clone, Copy)]
struct Count {
    desired: i32,
    available: i32,
}

impl Count {
    /// Of what is available no more counts than is asked for: the rest is about to be deleted. (Kubernetes counts it, and may shrink once more
    /// for what is on its way out already.)
    fn new(desired: i32, available: i32) -> Self {
        Self {
            desired,
            available: available.min(desired),
        }
    }
}

/// The sizes of the old sets after one step: first those replicas go that are not available anyway, then as many as may be missed while
/// `minimum` stay available.
fn shrunk(old: &[Count], new: Count, minimum: i32) -> Vec<i32> {
    let mut sizes: Vec<i32> = old.iter().map(|set| set.desired).collect();
    let total = sizes.iter().sum::<i32>() + new.desired;
    let may_go = total - minimum - (new.desired - new.available);
    if may_go <= 0 {
        return sizes;
    }
    let mut unhealthy_left = may_go;
    for (set, size) in old.iter().zip(&mut sizes) {
        let unhealthy = (set.desired - set.available).clamp(0, unhealthy_left);
        *size -= unhealthy;
        unhealthy_left -= unhealthy;
    }
    let available: i32 = old.iter().map(|set| set.available).sum::<i32>() + new.available;
    let mut spare = (available - minimum).max(0);
    for (set, size) in old.iter().zip(&mut sizes) {
        // What is left of a set beyond its available replicas has been counted above.
        let healthy = (*size).min(set.available).min(spare);
        *size -= healthy;
        spare -= healthy;
    }
    sizes
}

impl Rollout<'_> {
    fn rolling(&self) -> Option<&RollingUpdateDeployment> {
        self.spec
            .strategy
            .as_ref()
            .and_then(|strategy| strategy.rolling_update.as_ref())
    }

    /// Pods there may be above the wanted number.
    pub(crate) fn max_surge(&self) -> i32 {
        if self.is_recreate() {
            return 0;
        }
        resolve(
            self.rolling()
                .and_then(|rolling| rolling.max_surge.as_ref()),
            self.replicas(),
            true,
        )
    }

    /// Pods that may be unavailable. When both bounds come to nothing, one may, or the rollout could not move.
    pub(crate) fn max_unavailable(&self) -> i32 {
        if self.is_recreate() || self.replicas() == 0 {
            return 0;
        }
        let unavailable = resolve(
            self.rolling()
                .and_then(|rolling| rolling.max_unavailable.as_ref()),
            self.replicas(),
            false,
        );
        if unavailable == 0 && self.max_surge() == 0 {
            1
        } else {
            unavailable.min(self.replicas())
        }
    }

    /// The size the new set may have at once.
    fn new_size(&self, revisions: &Revisions<'_>) -> i32 {
        let now = revisions.new.map_or(0, Set::desired);
        if self.is_recreate() {
            return self.replicas();
        }
        let total: i32 = revisions.all().map(Set::desired).sum();
        let room = (self.replicas() + self.max_surge() - total).max(0);
        if total >= self.replicas() + self.max_surge() {
            return now;
        }
        now + room.min(self.replicas() - now)
    }

    /// One step of a rolling update.
    pub(crate) fn roll(&self, plan: &mut Plan, revisions: &Revisions<'_>) -> Result<(), PlanError> {
        if !self.ensure_new(plan, revisions, self.new_size(revisions))? {
            return Ok(());
        }
        let Some(new) = revisions.new else {
            return Ok(());
        };
        let size = if new.desired() > self.replicas() {
            self.replicas()
        } else {
            self.new_size(revisions)
        };
        if size != new.desired() {
            return self.resize(plan, new, size);
        }
        self.shrink_old(plan, revisions, new, i32::MAX)?;
        if plan.writes.is_empty() && self.is_complete(revisions) {
            self.clean_up(plan, revisions)?;
        }
        Ok(())
    }

    /// One step towards a canary of `size` pods. They come on top of the replicas as far as
    /// maxSurge allows, so a canary that fails takes no capacity away.
    pub(super) fn roll_canary(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
        size: i32,
    ) -> Result<(), PlanError> {
        let allowed = self.new_size(revisions).min(size);
        let (true, Some(new)) = (self.ensure_new(plan, revisions, allowed)?, revisions.new) else {
            return Ok(());
        };
        let old = || revisions.old.iter().copied();
        let kept = self.replicas() - (size - self.max_surge()).max(0);
        let surplus = old().map(Set::desired).sum::<i32>() - kept;
        // A change of size is shared in proportion, which may leave the canary too large.
        let may_shrink = old().map(Set::available).sum::<i32>() >= kept.min(kept + surplus);
        let allowed = allowed.max(new.desired() - self.max_surge().max(self.max_unavailable()));
        let room =
            self.replicas() + self.max_surge() - revisions.all().map(Set::desired).sum::<i32>();
        match old().max_by_key(|set| set.desired()) {
            Some(largest) if surplus < 0 && room > 0 => {
                self.resize(plan, largest, largest.desired() + room.min(-surplus))
            }
            _ if allowed > new.desired() || (allowed < new.desired() && may_shrink) => {
                self.resize(plan, new, allowed)
            }
            _ => self.shrink_old(plan, revisions, new, surplus.max(0)),
        }
    }

    /// The pods of a set that are not on their way out.
    pub(super) fn active_pods(&self, set: &Set) -> Result<Vec<(Arc<Object>, Pod)>, PlanError> {
        let mut active = Vec::new();
        for object in self.view.owned_by(&set.object.meta.uid) {
            if object.key.is::<Pod>() {
                let pod = pod::outline(object)?;
                if pod::is_active(&pod) {
                    active.push((object.clone(), pod));
                }
            }
        }
        Ok(active)
    }

    /// The same for counting, where those of suspected nodes are not Ready.
    pub(super) fn counted_pods(&self, set: &Set) -> Result<Vec<Summarized<'_>>, PlanError> {
        let pods = self.view.of::<Pod>().owned_by(&set.object.meta.uid);
        let pods = pods.map(|object| Summarized::of(self.view, object));
        let mut pods = pods.collect::<Result<Vec<_>, _>>()?;
        pods.retain(Summarized::is_active);
        Ok(pods)
    }

    /// What a set asks for, and has by what its pods say: its status follows them a moment later.
    fn count(&self, set: &Set, pods: &[Summarized<'_>]) -> Count {
        let spec = set.set.spec.as_ref();
        let min_ready = spec.and_then(|spec| spec.min_ready_seconds).unwrap_or(0);
        let available = pods
            .iter()
            .filter(|pod| pod.availability(min_ready, self.context.now) == Availability::Available);
        Count::new(set.desired(), count(available))
    }

    /// Takes up to `most` replicas from the old sets: first those that are not available anyway, then as many as may be missed.
    ///
    /// The pods go in the same transaction, each only as it was seen. (Kubernetes leaves that to the set, which may find that the pod that was not
    /// available has become so, and then deletes one that is missed.)
    fn shrink_old(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
        new: &Set,
        mut most: i32,
    ) -> Result<(), PlanError> {
        let mut old: Vec<&Set> = revisions
            .old
            .iter()
            .copied()
            .filter(|set| set.desired() > 0)
            .collect();
        if old.is_empty() {
            return Ok(());
        }
        old.sort_by_key(|set| set.is_good());
        let mut counts = Vec::new();
        let mut pods = Vec::new();
        for set in &old {
            let active = self.counted_pods(set)?;
            counts.push(self.count(set, &active));
            pods.push(active);
        }
        let minimum = self.replicas() - self.max_unavailable();
        let sizes = shrunk(&counts, self.count(new, &self.counted_pods(new)?), minimum);
        for ((set, size), pods) in old.iter().zip(sizes).zip(&pods) {
            let size = size.max(set.desired() - most);
            most -= set.desired() - size;
            if size != set.desired() {
                self.resize(plan, set, size)?;
                let wanted = usize::try_from(size).unwrap_or(0);
                replica_set::delete_surplus(
                    plan,
                    self.view,
                    &set.object,
                    pods,
                    wanted,
                    self.context.now,
                )?;
            }
        }
        Ok(())
    }

    /// One step of a recreation: nothing of the new runs before everything of the old is gone.
    pub(crate) fn recreate(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
    ) -> Result<(), PlanError> {
        if self.await_images(plan, revisions)? {
            return Ok(());
        }
        for set in revisions.old.iter().filter(|set| set.desired() > 0) {
            self.resize(plan, set, 0)?;
        }
        if !plan.writes.is_empty() || self.old_pods_run(revisions)? {
            return Ok(());
        }
        if !self.ensure_new(plan, revisions, self.replicas())? {
            return Ok(());
        }
        if let Some(new) = revisions.new.filter(|new| new.desired() != self.replicas()) {
            return self.resize(plan, new, self.replicas());
        }
        if self.is_complete(revisions) {
            self.clean_up(plan, revisions)?;
        }
        Ok(())
    }

    /// Whether pods run that must be gone first: those of the old sets, and, when a set is gone back to, what it had before. (Kubernetes does not
    /// wait for the latter, and has two of one for a while.)
    fn old_pods_run(&self, revisions: &Revisions<'_>) -> Result<bool, PlanError> {
        let empty = revisions.new.filter(|new| new.desired() == 0);
        for set in revisions.old.iter().copied().chain(empty) {
            for object in self
                .view
                .owned_by(&set.object.meta.uid)
                .filter(|object| object.key.is::<Pod>())
            {
                if !pod::is_terminal(&pod::outline(object)?) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Whether every replica is of the new template and available, and none of the old is left.
    pub(crate) fn is_complete(&self, revisions: &Revisions<'_>) -> bool {
        let (updated, available) = revisions
            .new
            .map_or((0, 0), |new| (new.actual(), new.available()));
        let total: i32 = revisions.all().map(Set::actual).sum();
        updated == self.replicas() && total == self.replicas() && available >= self.replicas()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn count() -> impl Strategy<Value = Count> {
        (0..6, 0..6).prop_map(|(desired, available)| Count::new(desired, available))
    }

    proptest! {
        #[test]
        fn a_step_leaves_as_many_available_as_are_promised(
            old in prop::collection::vec(count(), 0..4),
            new in count(),
            minimum in 0..8,
        ) {
            let available = |sizes: &[i32]| -> i32 {
                let kept = old.iter().zip(sizes).map(|(set, size)| set.available.min(*size));
                kept.sum::<i32>() + new.available
            };
            let before: Vec<i32> = old.iter().map(|set| set.desired).collect();
            let after = shrunk(&old, new, minimum);
            prop_assert!(available(&after) >= minimum.min(available(&before)), "{before:?} {after:?}");
            prop_assert!(after.iter().zip(&before).all(|(after, before)| (0..=*before).contains(after)));
        }
    }

    #[test]
    fn what_a_set_is_about_to_delete_is_not_counted_as_available() {
        // Four of old asked down to three, whose status tells of four still, and one of two new is available: three stay.
        assert_eq!(shrunk(&[Count::new(3, 4)], Count::new(2, 1), 3), [2]);
    }

    #[test]
    fn shares_round_up_for_surge_and_down_for_unavailability() {
        let quarter = IntOrString::String("25%".into());
        assert_eq!(
            (
                resolve(Some(&quarter), 10, true),
                resolve(Some(&quarter), 10, false)
            ),
            (3, 2)
        );
        assert_eq!((resolve(None, 3, true), resolve(None, 3, false)), (1, 0));
        assert_eq!(resolve(Some(&IntOrString::Int(5)), 3, true), 5);
        assert_eq!(
            resolve(Some(&IntOrString::String("100%".into())), i32::MAX, true),
            i32::MAX
        );
    }
}
