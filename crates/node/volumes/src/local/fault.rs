//! What can be wrong with a local volume.

use std::collections::BTreeMap;
use std::io::ErrorKind;

/// By volume, and by the type of its claim's condition.
pub(crate) type Faults = BTreeMap<String, BTreeMap<&'static str, Fault>>;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Fault {
    #[error(
        "its file system has met an error and takes no writes. The node stops its containers, checks it, and starts them again"
    )]
    ReadOnly,
    #[error("{0}")]
    CheckFailed(String),
    #[error("if the node's disk fills up, writes that seemed to succeed are lost. {1}. Next: {next}", next = next_step(*.0))]
    Unreserved(ErrorKind, String),
    #[error("{0}. Next: fix that and replace its pods, or change or remove the size")]
    Unsized(String),
    #[error(
        "its node's disk does not have the volume. Next: mount the disk that had it, or restore the PVC from a backup"
    )]
    Missing,
}

fn next_step(cause: ErrorKind) -> &'static str {
    match cause {
        ErrorKind::Unsupported => "copy the data to a new PVC",
        _ => "free space on the node, or move a volume to another",
    }
}

/// The figures of free space change with every write to the disk, and are no reason to report.
pub(crate) fn are_alike(one: &Faults, other: &Faults) -> bool {
    let cause = |fault: &Fault| match fault {
        Fault::Unreserved(kind, _) => Fault::Unreserved(*kind, String::new()),
        other => other.clone(),
    };
    map(one, cause) == map(other, cause)
}

pub(crate) fn messages(faults: &Faults) -> pontoon_csi::local::Faults {
    map(faults, Fault::to_string)
}

fn map<T>(faults: &Faults, to: fn(&Fault) -> T) -> BTreeMap<String, BTreeMap<String, T>> {
    let volumes = faults.iter().map(|(volume, all)| {
        let all = all.iter().map(|(key, it)| ((*key).to_owned(), to(it)));
        (volume.clone(), all.collect())
    });
    volumes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_cause_or_volume_is_reported_and_another_wording_is_not() {
        let of = |volume: &str, kind, text: &str| {
            let fault = Fault::Unreserved(kind, text.to_owned());
            Faults::from([(volume.to_owned(), [("Type", fault)].into())])
        };
        let full = of("a1", ErrorKind::StorageFull, "1Gi");
        assert!(are_alike(&full, &of("a1", ErrorKind::StorageFull, "999Mi")));
        assert!(!are_alike(&full, &of("a1", ErrorKind::Unsupported, "1Gi")));
        assert!(!are_alike(&full, &of("a2", ErrorKind::StorageFull, "1Gi")));
    }
}
