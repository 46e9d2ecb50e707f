//! Cuts a list to its limit, so that no namespace displaces the signals of another.

use std::collections::{BTreeMap, BTreeSet};

/// Keeps at most `max` items, in their order, and returns the namespaces that lost some.
///
/// Namespaces take turns, and each keeps its first items. So put the important ones first.
pub fn truncate_fairly<T>(
    items: &mut Vec<T>,
    max: usize,
    namespace: impl Fn(&T) -> &str,
) -> BTreeSet<String> {
    let mut truncated = BTreeSet::new();
    if items.len() <= max {
        return truncated;
    }
    let mut counts = BTreeMap::<&str, usize>::new();
    let mut turns = Vec::with_capacity(items.len());
    for (index, item) in items.iter().enumerate() {
        let count = counts.entry(namespace(item)).or_default();
        turns.push((*count, index));
        *count += 1;
    }
    let first_lost = *turns.clone().select_nth_unstable(max).1;
    let mut turns = turns.into_iter();
    items.retain(|item| {
        let is_kept = turns.next().is_some_and(|turn| turn < first_lost);
        if !is_kept && !truncated.contains(namespace(item)) {
            truncated.insert(namespace(item).to_owned());
        }
        is_kept
    });
    truncated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_namespace_with_the_most_items_loses_some() {
        let mut items = vec![("a", 1), ("a", 2), ("a", 3), ("a", 4), ("b", 5)];
        let truncated = truncate_fairly(&mut items, 3, |item| item.0);
        assert_eq!(items, [("a", 1), ("a", 2), ("b", 5)]);
        assert_eq!(truncated, BTreeSet::from(["a".to_owned()]));
    }
}
