//! How nodes and servers name the logs and the usage that nodes keep.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The topic of a node's note that lists pods as namespace, name and uid. The answer has their
/// [`Origin`]s by uid.
pub const ORIGINS_TOPIC: &str = "origins";

/// The series of the node itself.
pub const NODE_SERIES: &str = "Node";

/// The last hour. Each step has at least one of a node's measurements.
pub const HOUR: Resolution = Resolution {
    step_seconds: 20,
    span_seconds: 3_600,
};

/// The last day.
pub const DAY: Resolution = Resolution {
    step_seconds: 300,
    span_seconds: 86_400,
};

/// With 16 bits for each key, eight probes make about one wrong hit in 1,700.
const KEYS_PER_WORD: usize = 4;
const PROBES: u64 = 8;
/// An index is part of each report. With more keys than fit, its node is asked in vain more often.
const INDEX_WORDS: usize = 1_024;

/// How finely usage is kept, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Resolution {
    /// The time between two points.
    pub step_seconds: u32,
    /// The age of the oldest point.
    pub span_seconds: u32,
}

/// Whom a pod belongs to. A node needs it when the pod and its owners are gone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Origin {
    /// A later namespace of the same name has another uid.
    pub namespace_uid: String,
    /// The pod's name.
    pub name: String,
    /// The pod's labels.
    pub labels: BTreeMap<String, String>,
    /// Its controller, the controller of that, and so on, each as `Kind/name`.
    pub owners: Vec<String>,
}

/// A Bloom filter of the keys that a node has data for. It tells servers which nodes to ask.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index(Vec<u64>);

/// The key of an object, `Kind/name`, or of the pods with a label, `name=value`.
#[must_use]
pub fn key(namespace_uid: &str, subject: &str) -> String {
    format!("{namespace_uid}/{subject}")
}

/// The key of the requests to a Service. A gateway knows namespaces only by name.
#[must_use]
pub fn service_key(namespace: &str, name: &str) -> String {
    format!("{namespace}/Service/{name}")
}

impl Origin {
    /// The keys of the pod and of its owners.
    pub fn object_keys(&self) -> impl Iterator<Item = String> {
        let objects = self.owners.iter().cloned();
        let objects = objects.chain([format!("Pod/{}", self.name)]);
        objects.map(|object| key(&self.namespace_uid, &object))
    }

    /// All keys by which a search finds the pod.
    pub fn keys(&self) -> impl Iterator<Item = String> {
        let labels = self.labels.iter();
        labels
            .map(|(name, value)| key(&self.namespace_uid, &format!("{name}={value}")))
            .chain(self.object_keys())
            .chain([self.namespace_uid.clone()])
    }
}

impl Index {
    /// The index of these keys.
    #[must_use]
    pub fn of(keys: &BTreeSet<String>) -> Self {
        Self::of_hashes(&keys.iter().map(|key| Self::hash(key)).collect())
    }

    /// All that an index needs of a key: its FNV-1a. All releases must compute the same.
    #[doc(hidden)]
    #[must_use]
    pub fn hash(key: &str) -> u64 {
        key.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        })
    }

    /// The index of the keys with these hashes.
    #[doc(hidden)]
    #[must_use]
    pub fn of_hashes(keys: &BTreeSet<u64>) -> Self {
        let count = keys.len().div_ceil(KEYS_PER_WORD).min(INDEX_WORDS);
        let mut words = vec![0; count];
        for (word, bit) in keys.iter().flat_map(|key| probes(*key, count)) {
            words[word] |= bit;
        }
        Self(words)
    }

    /// True for each of its keys, and for a few others.
    #[must_use]
    pub fn may_have(&self, key: &str) -> bool {
        !self.0.is_empty()
            && probes(Self::hash(key), self.0.len()).all(|(word, bit)| self.0[word] & bit != 0)
    }
}

/// A key's hash seeds SplitMix64. All releases must compute the same.
fn probes(seed: u64, words: usize) -> impl Iterator<Item = (usize, u64)> {
    (1..=PROBES).map(move |probe| {
        let mut hash = seed.wrapping_add(probe.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        hash ^= hash >> 31;
        ((hash >> 32) as usize % words, 1_u64 << (hash % 64))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_has_all_its_keys_and_few_others() {
        let name = |number: u32| key("uid", &format!("Pod/web-{number}"));
        let index = Index::of(&(0..500).map(name).collect());
        assert!((0..500).all(|number| index.may_have(&name(number))));
        let wrong = (500..10_500).filter(|number| index.may_have(&name(*number)));
        assert!(wrong.count() < 30);
        assert!(!Index::of(&BTreeSet::new()).may_have("uid"));
    }
}
