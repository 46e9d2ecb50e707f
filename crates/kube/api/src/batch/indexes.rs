//! Sets of completion indexes, written as `0,2-4`. Costs follow the number of ranges, not of indexes.

use std::collections::BTreeMap;

/// A set of indexes: the first and the last of each range. No two ranges touch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Indexes(BTreeMap<i32, i32>);

impl Indexes {
    /// Reads ranges in rising order, all below `completions`.
    ///
    /// # Errors
    /// What is wrong with the text, for its author.
    pub fn parse(text: &str, completions: i32) -> Result<Self, String> {
        let number = |text: &str| match text.parse::<i32>() {
            Ok(index) if index >= completions => Err(format!("too large index: {text:?}")),
            Ok(index) if index >= 0 => Ok(index),
            _ => Err(format!(
                "{text:?} is not an index; write a list such as 0,2-4"
            )),
        };
        let mut indexes = Self::default();
        let mut previous = -1;
        for range in text.split(',').filter(|_| !text.is_empty()) {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let (first, last) = (number(first)?, number(last)?);
            if first <= previous || (range.contains('-') && last <= first) {
                return Err(format!("non-increasing order at {range:?}"));
            }
            indexes.join(first, last);
            previous = last;
        }
        Ok(indexes)
    }

    /// Reads a stored set, without the indexes that a Job has lost by shrinking.
    #[must_use]
    pub fn stored(text: Option<&str>, completions: i32) -> Self {
        let mut indexes = Self::parse(text.unwrap_or_default(), i32::MAX).unwrap_or_default();
        indexes.0.retain(|first, last| {
            *last = (*last).min(completions - 1);
            *first < completions
        });
        indexes
    }

    /// Adds an index.
    pub fn insert(&mut self, index: i32) {
        if !self.contains(index) {
            self.join(index, index);
        }
    }

    /// Whether the index is in the set.
    #[must_use]
    pub fn contains(&self, index: i32) -> bool {
        self.next_absent(index) != index
    }

    /// The first index from `index` on that is not in the set.
    #[must_use]
    pub fn next_absent(&self, index: i32) -> i32 {
        let range = self.0.range(..=index).next_back();
        range.map_or(index, |(_, last)| index.max(last.saturating_add(1)))
    }

    /// How many indexes there are.
    #[must_use]
    pub fn count(&self) -> i32 {
        self.0.iter().map(|(first, last)| last - first + 1).sum()
    }

    /// How many indexes are in both sets.
    #[must_use]
    pub fn shared(&self, other: &Self) -> i32 {
        let within = |(first, last): (&i32, &i32)| -> i32 {
            let ranges = other
                .0
                .range(..=*last)
                .rev()
                .take_while(|(_, to)| *to >= first);
            ranges
                .map(|(from, to)| to.min(last) - from.max(first) + 1)
                .sum()
        };
        self.0.iter().map(within).sum()
    }

    /// Adds a range that overlaps no other.
    fn join(&mut self, first: i32, last: i32) {
        let last = self.0.remove(&last.saturating_add(1)).unwrap_or(last);
        let before = self
            .0
            .range(..first)
            .next_back()
            .filter(|(_, end)| **end == first - 1);
        self.0
            .insert(before.map_or(first, |(start, _)| *start), last);
    }
}

impl std::fmt::Display for Indexes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (at, (first, last)) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            match last - first {
                0 => write!(f, "{comma}{first}")?,
                1 => write!(f, "{comma}{first},{last}")?,
                _ => write!(f, "{comma}{first}-{last}")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn ranges_behave_as_a_set(lists in [prop::collection::vec(0..30, 0..30), prop::collection::vec(0..30, 0..30)]) {
            let [(ours, model), (other, other_model)] = lists.map(|list| {
                let mut indexes = Indexes::default();
                list.iter().for_each(|index| indexes.insert(*index));
                (indexes, BTreeSet::from_iter(list))
            });
            prop_assert_eq!(ours.shared(&other) as usize, model.intersection(&other_model).count());
            for index in 0..31 {
                prop_assert_eq!(Some(ours.next_absent(index)), (index..32).find(|at| !model.contains(at)));
            }
            let text = ours.to_string();
            prop_assert_eq!(Indexes::stored(Some(&text), 9).count() as usize, model.range(..9).count());
            prop_assert_eq!(Indexes::parse(&text, 30), Ok(ours));
        }
    }

    #[test]
    fn bad_lists_are_refused() {
        for text in ["a", "1,", "2,1", "1-1", "1-2-3", "-1", "0-9"] {
            assert!(Indexes::parse(text, 9).is_err(), "{text}");
        }
    }
}
