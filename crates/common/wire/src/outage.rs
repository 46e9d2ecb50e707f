//! The codes of refusals that last until a person acts.

/// Why a server answers 503, where a quick retry does not help.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// It reaches no quorum.
    NoQuorum,
    /// Its disk is full, or those of all servers that could lead.
    DiskFull,
}

impl Outage {
    /// The `reason` of a cause in the refusal's `Status`.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::NoQuorum => "NoQuorum",
            Self::DiskFull => "DiskFull",
        }
    }

    /// `None` for any other cause.
    #[must_use]
    pub fn from_code(code: &str) -> Option<Self> {
        [Self::NoQuorum, Self::DiskFull]
            .into_iter()
            .find(|it| it.code() == code)
    }
}
