//! What would become of pods if something was written: the answer of `plan`.

/// What would become of pods, as far as every pod that starts turns ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    /// Only those that something would become of.
    pub pods: Vec<PodForecast>,
    /// What controllers would complain about.
    pub warnings: Vec<String>,
    /// Whether it was followed to where nothing more happens.
    pub complete: bool,
}

/// What would become of one pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodForecast {
    /// Its namespace.
    pub namespace: String,
    /// Its name; where that would be generated, the outermost owner's and `-*`.
    pub name: String,
    /// What would happen to it.
    pub fate: Fate,
}

/// What would happen to a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fate {
    /// It would be made, and get this node, or none for the reason told.
    Made(Result<String, String>),
    /// It waits today, and would get this node.
    Placed(String),
    /// It would be removed from this node, if it had one.
    Removed(Option<String>),
}

impl Forecast {
    /// Nothing would happen.
    #[must_use]
    pub const fn nothing() -> Self {
        Self {
            pods: Vec::new(),
            warnings: Vec::new(),
            complete: true,
        }
    }
}
