//! Every difference that remains. Each is a row of docs/runtimes.md.

/// One subject on which the runtimes disagree in one pod. A value is empty where the subject is absent.
#[derive(Debug)]
pub struct Difference<'a> {
    pub pod: &'a str,
    /// `program` or `exec`.
    pub observer: &'a str,
    pub subject: &'a str,
    pub process: String,
    pub containerd: String,
}

pub struct Known {
    pub reason: &'static str,
    /// Whether this machine must show it.
    pub applies: bool,
    pub covers: fn(&Difference<'_>) -> bool,
}

pub fn all() -> Vec<Known> {
    vec![]
}
