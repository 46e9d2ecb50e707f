//! How many groups are copied at once. Pure.
//!
//! A job that takes long leaves its place to the next, up to a second limit. One namespace cannot
//! reach that limit, so its huge volumes hold up no other.

use crate::limits::{
    BACKUP_JOBS, JOBS_IN_HOOKS, JOBS_PER_NODE, SLOW_BACKUP_JOBS, SLOW_JOBS_PER_NODE,
};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    /// It has started lately.
    Fresh,
    Slow,
    InHook,
}

#[derive(Debug, Clone, Copy, Default)]
struct Load {
    fresh: usize,
    copying: usize,
    in_hooks: usize,
}

/// A node and a namespace. `None` is all of them.
type Scope<'a> = (Option<&'a str>, Option<&'a str>);

#[derive(Debug, Default)]
pub(super) struct Places<'a>(BTreeMap<Scope<'a>, Load>);

impl<'a> Places<'a> {
    pub(super) fn add(&mut self, node: &'a str, namespace: &'a str, activity: Activity) {
        // Many hooks can end at once. Their namespace still counts only with its share.
        let [.., own] = self.loads(node, namespace);
        let is_copying = activity != Activity::InHook && own.copying < JOBS_PER_NODE;
        for scope in scopes(node, namespace) {
            let load = self.0.entry(scope).or_default();
            load.fresh += usize::from(is_copying && activity == Activity::Fresh);
            load.copying += usize::from(is_copying);
            load.in_hooks += usize::from(activity == Activity::InHook);
        }
    }

    /// Takes a place if one is free. A node's last place is for a namespace that has none there.
    pub(super) fn take(&mut self, node: &'a str, namespace: &'a str) -> bool {
        let [cluster, of_node, of_namespace, own] = self.loads(node, namespace);
        let is_free = cluster.fresh < BACKUP_JOBS
            && cluster.copying < SLOW_BACKUP_JOBS
            && of_namespace.copying < BACKUP_JOBS
            && of_node.fresh < JOBS_PER_NODE
            && of_node.copying + usize::from(own.copying > 0) < SLOW_JOBS_PER_NODE
            && own.copying < JOBS_PER_NODE
            && own.in_hooks < JOBS_IN_HOOKS;
        if is_free {
            self.add(node, namespace, Activity::Fresh);
        }
        is_free
    }

    fn loads(&self, node: &'a str, namespace: &'a str) -> [Load; 4] {
        scopes(node, namespace).map(|it| self.0.get(&it).copied().unwrap_or_default())
    }
}

const fn scopes<'a>(node: &'a str, namespace: &'a str) -> [Scope<'a>; 4] {
    let (node, namespace) = (Some(node), Some(namespace));
    [
        (None, None),
        (node, None),
        (None, namespace),
        (node, namespace),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(open: &[(&str, Activity)]) -> Vec<&'static str> {
        let mut places = Places::default();
        for (namespace, activity) in open {
            places.add("n1", namespace, *activity);
        }
        let mut asked = vec!["a", "b", "c"];
        asked.retain(|it| places.take("n1", it));
        asked
    }

    #[test]
    fn slow_volumes_and_hooks_leave_places_to_other_namespaces() {
        use Activity::{Fresh, InHook, Slow};
        assert!(taken(&[("a", Fresh); 2]).is_empty());
        assert_eq!(taken(&[("a", Slow); 9]), ["b", "c"]);
        assert_eq!(taken(&[("a", Slow), ("a", Slow), ("b", Slow)]), ["c"]);
        assert_eq!(taken(&[("a", InHook); 9]), ["a", "b"]);
        assert_eq!(taken(&[("a", InHook); JOBS_IN_HOOKS]), ["b", "c"]);
    }
}
