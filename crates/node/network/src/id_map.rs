//! The maps of a user namespace, in the form of `/proc/PID/uid_map` (user_namespaces(7)).

/// Consecutive ids of a namespace, and what they are in its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) inside: u32,
    pub(crate) outside: u32,
    pub(crate) count: u32,
}

/// The extents of a map's file, by their ids inside. A file that cannot be read has none.
pub(crate) fn read(path: &str) -> Vec<Extent> {
    parse(&std::fs::read_to_string(path).unwrap_or_default())
}

pub(crate) fn parse(text: &str) -> Vec<Extent> {
    let extent = |line: &str| {
        let mut numbers = line.split_whitespace().map(|word| word.parse().ok());
        Some(Extent {
            inside: numbers.next()??,
            outside: numbers.next()??,
            count: numbers.next()?.filter(|count| *count > 0)?,
        })
    };
    let mut extents: Vec<Extent> = text.lines().filter_map(extent).collect();
    extents.sort_by_key(|extent| extent.inside);
    extents
}

/// How many ids the extents have.
pub(crate) fn count(extents: &[Extent]) -> u64 {
    extents.iter().map(|extent| u64::from(extent.count)).sum()
}
