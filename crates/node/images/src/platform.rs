//! For which machines an image is built, and which image of an index this node runs. Pure, but for
//! [`Platform::of_this_node`].

use serde::Deserialize;
use std::fmt;

use crate::manifest::Descriptor;

/// An operating system and a processor, in Go's words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Platform {
    /// `linux`.
    pub os: String,
    /// `amd64`, `arm64`.
    pub architecture: String,
    /// The level of the processor: `v8`, `v3`.
    pub variant: Option<String>,
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.os, self.architecture)?;
        match &self.variant {
            Some(variant) if !variant.is_empty() => write!(f, "/{variant}"),
            _ => Ok(()),
        }
    }
}

impl Platform {
    /// What this node runs, with the highest level that its processor has.
    #[must_use]
    pub fn of_this_node() -> Self {
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        Self {
            os: "linux".to_owned(),
            architecture: architecture.to_owned(),
            variant: Some(format!("v{}", processor_level())),
        }
    }

    /// Whether this node can run an image that says so little: a configuration may leave out all.
    #[must_use]
    pub fn runs(&self, image: &Self) -> bool {
        let fits = |own: &str, other: &str| other.is_empty() || own == other;
        fits(&self.os, &image.os)
            && fits(&self.architecture, &image.architecture)
            && self.level() >= image.level()
    }

    /// The number of the variant. Images without one need the lowest level: 8 for arm64, 1 for
    /// amd64.
    fn level(&self) -> u32 {
        let lowest = if self.architecture == "arm64" { 8 } else { 1 };
        let Some(variant) = self.variant.as_deref().filter(|text| !text.is_empty()) else {
            return lowest;
        };
        let major = variant
            .trim_start_matches('v')
            .split('.')
            .next()
            .unwrap_or_default();
        major.parse().unwrap_or(u32::MAX)
    }
}

#[cfg(target_arch = "x86_64")]
fn processor_level() -> u32 {
    let second = is_x86_feature_detected!("sse4.2")
        && is_x86_feature_detected!("ssse3")
        && is_x86_feature_detected!("popcnt");
    let third = second
        && is_x86_feature_detected!("avx2")
        && is_x86_feature_detected!("bmi1")
        && is_x86_feature_detected!("bmi2")
        && is_x86_feature_detected!("f16c")
        && is_x86_feature_detected!("fma")
        && is_x86_feature_detected!("lzcnt")
        && is_x86_feature_detected!("movbe");
    1 + u32::from(second) + u32::from(third)
}

#[cfg(not(target_arch = "x86_64"))]
fn processor_level() -> u32 {
    8
}

/// The image of an index that suits a node best: the highest level that it runs, the first of
/// equals. An entry without a platform serves if nothing else does, for archives of one image say
/// none.
#[must_use]
pub fn choose<'a>(node: &Platform, index: &'a [Descriptor]) -> Option<&'a Descriptor> {
    let stated = |entry: &'a Descriptor| Some((entry, entry.platform.as_ref()?));
    let suitable = index
        .iter()
        .filter_map(stated)
        .filter(|(_, platform)| !platform.os.is_empty() && node.runs(platform));
    let best = suitable
        .rev()
        .max_by_key(|(_, platform)| platform.level())
        .map(|(entry, _)| entry);
    best.or_else(|| index.iter().find(|entry| entry.platform.is_none()))
}

/// The platforms of an index, for a message.
#[must_use]
pub fn offered(index: &[Descriptor]) -> String {
    let named = index.iter().filter_map(|entry| entry.platform.as_ref());
    let known = named.filter(|platform| platform.os != "unknown");
    let names: Vec<String> = known.map(ToString::to_string).collect();
    match names.as_slice() {
        [] => "none".to_owned(),
        names => names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn index(platforms: &[(&str, &str, &str)]) -> Vec<Descriptor> {
        let entry = |(place, (os, architecture, variant)): (usize, &(&str, &str, &str))| {
            let platform = json!({"os": os, "architecture": architecture, "variant": variant});
            let digest = format!("sha256:{place:064}");
            serde_json::from_value(json!({"digest": digest, "size": 1, "platform": platform}))
                .expect("a descriptor")
        };
        platforms.iter().enumerate().map(entry).collect()
    }

    fn chosen(node: (&str, &str), platforms: &[(&str, &str, &str)]) -> Option<usize> {
        let node = Platform {
            os: "linux".into(),
            architecture: node.0.into(),
            variant: Some(node.1.into()),
        };
        let index = index(platforms);
        choose(&node, &index).map(|found| found.digest.hex().parse().expect("a number"))
    }

    #[test]
    fn a_node_gets_the_image_of_its_processor() {
        let usual = [
            ("linux", "amd64", ""),
            ("unknown", "unknown", ""),
            ("linux", "arm", "v7"),
            ("linux", "arm64", "v8"),
            ("windows", "amd64", ""),
        ];
        assert_eq!(chosen(("amd64", "v3"), &usual), Some(0));
        assert_eq!(chosen(("arm64", "v8"), &usual), Some(3));
        assert_eq!(chosen(("riscv64", "v8"), &usual), None);
    }

    #[test]
    fn the_highest_level_that_runs_is_chosen() {
        let levels = [
            ("linux", "amd64", ""),
            ("linux", "amd64", "v2"),
            ("linux", "amd64", "v4"),
            ("linux", "amd64", "v2"),
        ];
        assert_eq!(chosen(("amd64", "v3"), &levels), Some(1));
        assert_eq!(chosen(("amd64", "v1"), &levels), Some(0));
    }
}
