//! How the version of a build, such as `0.3.0+1a2b3c4d`, appears in Kubernetes' fields.

/// The `gitVersion` of a server. Pontoon's part is build metadata, so that a chart's constraint such
/// as `>=1.30` matches. A semantic version has only one `+`.
#[must_use]
pub fn git_version(kubernetes: &str, build: &str) -> String {
    format!("{kubernetes}+pontoon-{}", build.replace('+', "."))
}

/// The commit of a build. It is empty if the build does not know it.
#[must_use]
pub fn commit(build: &str) -> &str {
    build.split_once('+').map_or("", |(_, commit)| commit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_has_a_semantic_version_with_and_without_a_commit() {
        for (build, expected, id) in [
            (
                "0.3.0+01234567",
                "v1.36.0+pontoon-0.3.0.01234567",
                "01234567",
            ),
            ("0.3.0", "v1.36.0+pontoon-0.3.0", ""),
        ] {
            assert_eq!(git_version("v1.36.0", build), expected);
            assert_eq!(commit(build), id);
        }
    }
}
