use std::fs;
use tempfile::TempDir;

use super::*;

const VERSION: &str = "credentialprovider.kubelet.k8s.io/v1";

/// Keeps the request. `answer KEY_TYPE DURATION PATTERN` prints the login `node:secret`, made of an
/// argument and a variable of the configuration.
const PRELUDE: &str = r#"read -r request; echo "$request" >>"$0.requests"; user=$1
answer() {
  echo "{\"apiVersion\": \"credentialprovider.kubelet.k8s.io/${version:-v1}\",
    \"kind\": \"CredentialProviderResponse\", \"cacheKeyType\": \"$1\", \"cacheDuration\": $2,
    \"auth\": {\"$3\": {\"username\": \"$user\", \"password\": \"$PASSWORD\"}}}"
}
"#;

/// A provider that is a shell script.
pub struct Plugin(TempDir);

impl Plugin {
    pub fn new(script: &str) -> Self {
        let place = tempfile::tempdir().expect("a directory");
        program::write_script(&place.path().join("plugin"), &format!("{PRELUDE}{script}"));
        Self(place)
    }

    pub fn providers(&self, patterns: &str, cache_time: &str) -> Providers {
        self.read(&config(patterns, cache_time)).expect("providers")
    }

    /// The images that it was asked for.
    pub fn images(&self) -> Vec<String> {
        let requests = fs::read_to_string(self.0.path().join("plugin.requests"));
        let image = |line: &str| {
            let request: serde_json::Value = serde_json::from_str(line).expect("JSON");
            assert_eq!(request["apiVersion"], VERSION);
            assert_eq!(request["kind"], "CredentialProviderRequest");
            request["image"].as_str().expect("an image").to_owned()
        };
        requests.unwrap_or_default().lines().map(image).collect()
    }

    fn read(&self, config: &str) -> Result<Providers, BadProviders> {
        let file = self.0.path().join("config.yaml");
        fs::write(&file, config).expect("written");
        Providers::read(&file, self.0.path())
    }
}

fn config(patterns: &str, cache_time: &str) -> String {
    format!(
        "apiVersion: kubelet.config.k8s.io/v1
kind: CredentialProviderConfig
providers:
- name: plugin
  apiVersion: {VERSION}
  matchImages: {patterns}
  defaultCacheDuration: {cache_time}
  args: [node]
  env: [{{name: PASSWORD, value: secret}}]
"
    )
}

#[tokio::test]
async fn a_provider_is_asked_only_for_the_images_that_it_matches() {
    let plugin = Plugin::new("answer Image null '*.*.test'");
    let providers = plugin.providers(r#"["*.ecr.test", "r.test:5000/team"]"#, "0s");
    for place in ["a.b.ecr.test/x", "r.test/team/x", "r.test:5000/other"] {
        assert!(providers.ask(place).await.is_empty(), "{place}");
    }
    assert_eq!(providers.ask("r.test:5000/team/x").await.len(), 1);
    let logins = providers.ask("a.ecr.test/x").await.remove(0);
    let logins = logins.expect("an answer");
    let login = logins.matching("a.ecr.test/x").next().expect("a login");
    assert_eq!((&*login.user, &*login.password), ("node", "secret"));
    assert_eq!(login.owner, Owner::Node);
    assert_eq!(plugin.images(), ["r.test:5000/team/x", "a.ecr.test/x"]);
}

#[tokio::test]
async fn an_answer_is_used_again_as_its_key_type_and_its_duration_say() {
    for (answer, default, runs) in [
        ("Image null", "1h", 3),
        ("Registry null", "1h", 2),
        ("Global null", "1h", 1),
        ("Global null", "0s", 4),
        (r#"Global '"6h0m0s"'"#, "0s", 1),
        (r#"Global '"0s"'"#, "1h", 4),
        (r#"Global '"-1s"'"#, "1h", 4),
        (r#"Global '"1ns"'"#, "1h", 4),
    ] {
        let plugin = Plugin::new(&format!("answer {answer} '*.test'"));
        let providers = plugin.providers("['*.test']", default);
        for place in ["a.test/x", "a.test/x", "a.test/y", "b.test/x"] {
            providers.ask(place).await.remove(0).expect("an answer");
        }
        assert_eq!(plugin.images().len(), runs, "{answer} {default}");
    }
}

#[tokio::test]
async fn pulls_at_the_same_time_share_one_run() {
    let plugin = Plugin::new("answer Image null a.test");
    let providers = plugin.providers("[a.test]", "0s");
    join_all((0..5).map(|_| providers.ask("a.test/x"))).await;
    assert_eq!(plugin.images().len(), 1);
}

#[tokio::test]
async fn a_wrong_answer_is_refused_and_not_shown() {
    for (script, cause) in [
        ("version=v1beta1; answer Image null a.test", VERSION),
        ("answer Pod null a.test", "cacheKeyType"),
        (r#"answer Image '"long"' a.test"#, "cacheDuration"),
        ("echo secret", "CredentialProviderResponse"),
        ("echo secret; echo no role >&2; exit 2", "2): no role"),
    ] {
        let plugin = Plugin::new(script);
        let mut answers = plugin.providers("[a.test]", "1h").ask("a.test/x").await;
        let message = answers.remove(0).expect_err(script);
        assert!(
            message.contains(cause) && !message.contains("secret"),
            "{message}"
        );
    }
}

#[test]
fn a_mistake_in_the_configuration_is_named() {
    let plugin = Plugin::new("");
    let good: String = config("[a.test]", "1h");
    for (right, wrong, cause) in [
        ("ProviderConfig", "", "kind must be"),
        ("config.k8s.io/v1", "config.k8s.io/v2", "apiVersion must"),
        (VERSION, "v1", "apiVersion must"),
        ("name: plugin", "name: ../plugin", "name must"),
        ("name: plugin", "name: absent", "absent: No such file"),
        ("name: plugin", "name: config.yaml", "not executable"),
        ("[a.test]", "[]", "matchImages"),
        ("[a.test]", "['a.test:*']", "matchImages"),
        ("1h", "-1h", "defaultCacheDuration"),
        ("  defaultCacheDuration: 1h\n", "", "defaultCacheDuration"),
        ("args:", "arguments:", "arguments"),
        ("args: [node]", "tokenAttributes: {a: b}", "not supported"),
    ] {
        let error = plugin.read(&good.replace(right, wrong)).expect_err(wrong);
        let message = error.to_string();
        assert!(
            message.contains(cause) && !message.contains("secret"),
            "{message}"
        );
    }
}

#[test]
fn a_directory_has_several_files_in_yaml_or_json() {
    let plugin = Plugin::new("");
    let place = plugin.0.path();
    let read = || Providers::read(place, place).map_err(|error| error.to_string());
    assert!(read().expect_err("empty").contains("no provider"));
    let json = serde_json::json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "CredentialProviderConfig",
        "providers": [{"name": "plugin", "apiVersion": VERSION, "matchImages": ["*.test"],
            "defaultCacheDuration": "12h", "args": null}],
    });
    let json = format!("{json:#}").replace("  ", "\t");
    fs::write(place.join("a.json"), json).expect("written");
    assert_eq!(read().expect("one").0.len(), 1);
    fs::write(place.join("b.yml"), config("[a.test]", "1h")).expect("written");
    assert!(read().expect_err("the same name").contains("twice"));
}
