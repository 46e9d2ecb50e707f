//! The annotations that hold a duration. An error is the detail for the author.

use jiff::SignedDuration;
use pontoon_api::internal::rollout::{HEALTHY_FOR, READY_WITHIN};
use pontoon_api::pod_metadata::{MAX_RESTART_PERIOD, max_restart_period};
use pontoon_api::sleep::SLEEP_AFTER;
use pontoon_state::{View, level};
use pontoon_types::internal::duration;
use std::time::Duration;

/// The level from which on every server reads all forms of [`duration::parse`].
const LEVEL: u32 = level::REPLICATED_VOLUMES;

/// Velero's annotations are not checked: they may be meant for Velero.
const BACKUP_TIMEOUTS: [&str; 3] = [
    "backup.pontoon/freeze-timeout",
    "pre.backup.pontoon/timeout",
    "post.backup.pontoon/timeout",
];

/// A node fails the backup of a pod that asks for more.
const BACKUP_TIMEOUT_MAX: Duration = Duration::from_hours(1);

/// Their values are checked elsewhere.
pub(super) fn of_deployment(view: &View, name: &str, text: &str) -> Result<(), &'static str> {
    match name {
        HEALTHY_FOR | READY_WITHIN => check_form(view, text),
        SLEEP_AFTER => check_form(view, text.trim()),
        _ => Ok(()),
    }
}

/// A wrong backup timeout only gets a warning: restore and undo must bring back what 0.2.0 stored.
pub(super) fn of_pod(
    view: &View,
    name: &str,
    text: &str,
) -> Result<Option<&'static str>, &'static str> {
    if name == MAX_RESTART_PERIOD {
        max_restart_period(text).ok_or("must be a duration from 1s to 5m, such as 10s")?;
        check_form(view, text)?;
    } else if BACKUP_TIMEOUTS.contains(&name) && !matches!(text.trim(), "" | "0") {
        if duration::parse(text).is_none_or(|it| it > BACKUP_TIMEOUT_MAX) {
            return Ok(Some(
                "backups of the pod's volumes will fail; use a duration up to 1h, such as 30s",
            ));
        }
        check_form(view, text.trim())?;
    }
    Ok(None)
}

/// Refuses a form in whose place an older leader would use the default.
fn check_form(view: &View, text: &str) -> Result<(), &'static str> {
    if text.parse::<SignedDuration>().is_err() && level::of(view) < LEVEL {
        return Err(
            "a server before 0.3.0 cannot read this form: use hours, minutes and seconds, such as \
             24h, 1m30s or 0s, until all servers are upgraded",
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::admission::host_image::tests::Who::Ann;
    use crate::admission::host_image::tests::{Cluster, holder, refused, running};
    use pontoon_state::records::{Member, Record as _, Wish};
    use pontoon_state::{Replica as _, Transaction};
    use serde_json::{Value, json};

    fn annotate(object: &mut Value, place: &str, name: &str, text: &str) {
        object.pointer_mut(place).unwrap()["metadata"]["annotations"][name] = text.into();
    }

    fn set_level(cluster: &Cluster, level: u32) {
        let member = Member {
            wish: Wish::Voter,
            peer_address: String::new(),
            api_address: String::new(),
            version: String::new(),
            level,
            since: String::new(),
        };
        let put = Transaction::default().put(Member::key("1"), member.encoded("1"));
        futures::executor::block_on(cluster.0.propose(put)).unwrap();
    }

    #[test]
    fn a_form_that_an_older_server_cannot_read_is_refused_until_all_are_upgraded() {
        for (place, name, old_form, new_form) in [
            ("", HEALTHY_FOR, "24h", "1d"),
            ("", HEALTHY_FOR, "0s", "0"),
            ("", READY_WITHIN, "PT5M", " 5m"),
            ("", SLEEP_AFTER, " 168h", "1w"),
            ("/spec/template", MAX_RESTART_PERIOD, "1m30s", "30s1m"),
            ("/spec/template", BACKUP_TIMEOUTS[0], "0", ".5s"),
        ] {
            let (cluster, web) = (Cluster::new(), holder("Deployment", "web", running("app")));
            set_level(&cluster, LEVEL - 1);
            cluster.create(Ann, &web).unwrap();
            let set = |text| cluster.change(Ann, &web, |it| annotate(it, place, name, text));
            set(old_form).unwrap();
            refused(set(new_form), "until all servers are upgraded");
            set_level(&cluster, LEVEL);
            set(new_form).unwrap();
        }
    }

    #[test]
    fn an_annotation_that_an_older_server_ignores_is_refused_until_all_are_upgraded() {
        let (cluster, mut web) = (Cluster::new(), holder("Deployment", "web", running("app")));
        annotate(&mut web, "/spec/template", "pontoon/pids-limit", "5");
        set_level(&cluster, LEVEL - 1);
        refused(cluster.create(Ann, &web), "finish the upgrade");
        set_level(&cluster, LEVEL);
        cluster.create(Ann, &web).unwrap();
    }

    #[test]
    fn a_wrong_backup_timeout_gets_a_warning_only_where_a_client_adds_or_changes_it() {
        for (kind, place) in [
            ("Pod", ""),
            ("PodTemplate", "/template"),
            ("StatefulSet", "/spec/template"),
            ("CronJob", "/spec/jobTemplate/spec/template"),
        ] {
            for name in BACKUP_TIMEOUTS {
                let (cluster, mut db) = (Cluster::new(), holder(kind, "db", running("app")));
                annotate(&mut db, place, name, "30");
                let field = format!("{place}/metadata").replace('/', ".");
                let expected = format!("{}.annotations[{name}]: backups of", &field[1..]);
                let warns = |written: Result<crate::Drafted, String>| {
                    written.unwrap().warnings.concat().contains(&expected)
                };
                assert!(warns(cluster.create(Ann, &db)));
                let label = |it: &mut Value| it["metadata"]["labels"]["a"] = json!("b");
                assert!(!warns(cluster.change(Ann, &db, label)));
                let set = |text| cluster.change(Ann, &db, |it| annotate(it, place, name, text));
                for wrong in ["junk", "-1s", "61m"] {
                    assert!(warns(set(wrong)), "{wrong}");
                }
                for right in ["1h", "0", ""] {
                    assert!(!warns(set(right)), "{right}");
                }
            }
        }
    }
}
