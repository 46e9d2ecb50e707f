use super::*;
use proptest::prelude::*;

const SUM: &str = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

fn normal(text: &str) -> String {
    text.parse::<Reference>().expect(text).to_string()
}

fn refusal(text: &str) -> String {
    text.parse::<Reference>().expect_err(text).to_string()
}

#[test]
fn names_get_their_normal_form() {
    for (text, expected) in [
        ("redis", "docker.io/library/redis:latest"),
        ("redis:7", "docker.io/library/redis:7"),
        ("docker.io/redis", "docker.io/library/redis:latest"),
        ("index.docker.io/a/b", "docker.io/a/b:latest"),
        ("bitnami/redis:7.2-r1", "docker.io/bitnami/redis:7.2-r1"),
        ("localhost:5000/x:1", "localhost:5000/x:1"),
        ("localhost/x", "localhost/x:latest"),
        ("[::1]:5000/x", "[::1]:5000/x:latest"),
        ("registry.k8s.io/pause:3.10", "registry.k8s.io/pause:3.10"),
        ("Registry/x", "Registry/x:latest"),
        ("a/b__c/d---e.f", "docker.io/a/b__c/d---e.f:latest"),
    ] {
        assert_eq!(normal(text), expected);
    }
}

#[test]
fn a_digest_wins_over_a_tag() {
    let text = format!("ghcr.io/a/b:1@{SUM}");
    assert_eq!(normal(&text), format!("ghcr.io/a/b@{SUM}"));
}

#[test]
fn refusals_name_the_mistake() {
    for (text, part) in [
        ("", "empty"),
        ("https://docker.io/redis", "scheme"),
        ("Redis", "\"library/redis\""),
        ("redis:", "tag after \":\""),
        ("redis:-x", "begin with"),
        ("redis :7", "' '"),
        ("a//b", "empty part"),
        ("a/b_", "\"b_\""),
        ("a/b___c", "\"b___c\""),
        ("ex.org:port/x", "port number"),
        ("-a.org/x", "host of a registry"),
        ("[zz]:1/x", "IPv6"),
        ("redis@sha256:12", "64 hexadecimal"),
        ("redis@sha512:12", "sha256"),
    ] {
        let message = refusal(text);
        assert!(message.contains(part), "{text}: {message}");
    }
}

proptest! {
    #[test]
    fn any_text_gets_an_answer_and_a_normal_form_is_stable(text in ".{0,60}") {
        if let Ok(reference) = text.parse::<Reference>() {
            prop_assert_eq!(reference.to_string().parse::<Reference>(), Ok(reference));
        }
    }

    #[test]
    fn well_formed_names_are_read_as_their_parts(
        host in "[a-z][a-z0-9]{0,8}\\.[a-z]{2,3}(:[1-9][0-9]{0,3})?",
        path in "[a-z0-9]{1,5}([._-][a-z0-9]{1,5}){0,2}(/[a-z0-9]{1,5}){1,3}",
        tag in "[A-Za-z0-9_][A-Za-z0-9_.-]{0,12}",
    ) {
        let reference: Reference = format!("{host}/{path}:{tag}").parse().expect("well formed");
        prop_assert_eq!(reference.registry(), &host);
        prop_assert_eq!(reference.repository(), &path);
        prop_assert_eq!(reference.version(), &Version::Tag(tag));
    }
}
