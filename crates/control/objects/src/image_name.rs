//! The names of container images.

/// A name without its tag and digest.
pub fn repository(name: &str) -> &str {
    let named = name.split_once('@').map_or(name, |it| it.0);
    let tagged = named.rsplit_once(':').filter(|it| !it.1.contains('/'));
    tagged.map_or(named, |it| it.0)
}

/// The form in which runtimes list a name: `redis` is `docker.io/library/redis:latest`.
pub fn normal(name: &str) -> String {
    let place = repository(name);
    let version = match &name[name.find('@').unwrap_or(place.len())..] {
        "" => ":latest",
        version => version,
    };
    let is_host =
        |it: &str| it == "localhost" || it.contains(['.', ':']) || it.contains(char::is_uppercase);
    let (host, path) = match place.split_once('/') {
        Some(("index.docker.io", path)) => ("docker.io", path),
        Some((host, path)) if is_host(host) => (host, path),
        _ => ("docker.io", place),
    };
    match host == "docker.io" && !path.contains('/') {
        true => format!("{host}/library/{path}{version}"),
        false => format!("{host}/{path}{version}"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_have_the_normal_form_of_docker() {
        for (name, normal) in [
            ("shop", "docker.io/library/shop:latest"),
            ("index.docker.io/shop:1", "docker.io/library/shop:1"),
            ("team/shop:1@sha256:a", "docker.io/team/shop@sha256:a"),
            ("localhost/shop:1", "localhost/shop:1"),
            ("host:5000/shop", "host:5000/shop:latest"),
        ] {
            assert_eq!(super::normal(name), normal);
        }
    }
}
