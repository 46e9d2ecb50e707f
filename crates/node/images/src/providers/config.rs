//! kubelet's `CredentialProviderConfig`. As there, an unknown field is a mistake.

use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{BadProviders, Provider};
use crate::flights::Flights;
use crate::logins::ImagePattern;
use crate::registries::duration;

const CONFIG_GROUP: &str = "kubelet.config.k8s.io";
const PLUGIN_GROUP: &str = "credentialprovider.kubelet.k8s.io";

/// Both groups have these versions, with the same fields.
const VERSIONS: [&str; 3] = ["v1", "v1beta1", "v1alpha1"];

/// What is wrong in a file of providers, or in one of its entries.
#[derive(Debug, thiserror::Error)]
enum ConfigError {
    #[error("it cannot be read: {0}")]
    Unreadable(io::Error),
    #[error(transparent)]
    Syntax(#[from] Box<serde_saphyr::Error>),
    #[error("it is named twice")]
    NamedTwice,
    #[error("kind must be CredentialProviderConfig")]
    Kind,
    #[error("apiVersion must be {group}/v1, v1beta1 or v1alpha1, not {api_version:?}")]
    Version {
        group: &'static str,
        api_version: String,
    },
    #[error("name must be the name of a file, without slashes or spaces")]
    Name,
    #[error(
        "tokenAttributes is not supported: providers get no tokens of service \
                       accounts; remove it to use the identity of the machine"
    )]
    TokenAttributes,
    #[error("matchImages needs at least one pattern")]
    NoPattern,
    #[error("matchImages: {text:?} is not a pattern such as \"*.example.com:5000/team\"")]
    Pattern { text: String },
    #[error("defaultCacheDuration must be a duration such as \"12h\" or \"0s\"")]
    CacheDuration,
    #[error("{program}: {error}")]
    Program { program: PathBuf, error: io::Error },
    #[error("{program} is not executable")]
    NotExecutable { program: PathBuf },
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct File {
    api_version: String,
    kind: String,
    providers: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Entry {
    name: String,
    api_version: String,
    match_images: Vec<String>,
    default_cache_duration: String,
    args: Option<Vec<String>>,
    env: Option<Vec<Variable>>,
    token_attributes: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Variable {
    name: String,
    value: Option<String>,
}

pub(super) fn read(path: &Path, bin_dir: &Path) -> Result<Vec<Provider>, BadProviders> {
    let bad = |file: &Path, message: String| BadProviders {
        file: file.to_owned(),
        message,
    };
    let bin_dir = std::path::absolute(bin_dir).map_err(|error| bad(bin_dir, error.to_string()))?;
    let mut providers: Vec<Provider> = Vec::new();
    for file in
        files(path).map_err(|error| bad(path, ConfigError::Unreadable(error).to_string()))?
    {
        for entry in entries(&file).map_err(|error| bad(&file, error.to_string()))? {
            let name: String = entry.name.clone();
            let wrong = |error: ConfigError| bad(&file, format!("provider {name:?}: {error}"));
            if providers.iter().any(|other| other.name == name) {
                return Err(wrong(ConfigError::NamedTwice));
            }
            providers.push(provider(entry, &bin_dir).map_err(wrong)?);
        }
    }
    if providers.is_empty() {
        return Err(bad(path, "it names no provider".to_owned()));
    }
    Ok(providers)
}

/// The file itself, or the JSON and YAML files of a directory in order of name.
fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !fs::metadata(path)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files: Vec<PathBuf> = Vec::new();
    for entry in fs::read_dir(path)? {
        let file: PathBuf = entry?.path();
        let extension = file.extension().and_then(|extension| extension.to_str());
        if matches!(extension, Some("json" | "yaml" | "yml")) && !file.is_dir() {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

fn entries(file: &Path) -> Result<Vec<Entry>, ConfigError> {
    let bytes: Vec<u8> = fs::read(file).map_err(ConfigError::Unreadable)?;
    // The lines around a mistake can have secrets.
    let options = serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true };
    let read = serde_saphyr::from_slice_with_options(&bytes, options);
    let file: File = read.map_err(Box::new)?;
    if file.kind != "CredentialProviderConfig" {
        return Err(ConfigError::Kind);
    }
    check_version(&file.api_version, CONFIG_GROUP)?;
    Ok(file.providers)
}

fn check_version(api_version: &str, group: &'static str) -> Result<(), ConfigError> {
    match api_version.split_once('/') {
        Some((given, version)) if given == group && VERSIONS.contains(&version) => Ok(()),
        _ => Err(ConfigError::Version {
            group,
            api_version: api_version.to_owned(),
        }),
    }
}

fn provider(entry: Entry, bin_dir: &Path) -> Result<Provider, ConfigError> {
    if matches!(entry.name.as_str(), "" | "." | "..") || entry.name.contains(['/', ' ']) {
        return Err(ConfigError::Name);
    }
    check_version(&entry.api_version, PLUGIN_GROUP)?;
    if entry.token_attributes.is_some() {
        return Err(ConfigError::TokenAttributes);
    }
    if entry.match_images.is_empty() {
        return Err(ConfigError::NoPattern);
    }
    let patterns = entry.match_images.iter().map(|text| pattern(text));
    let patterns: Vec<ImagePattern> = patterns.collect::<Result<_, _>>()?;
    let default_cache_time =
        duration(&entry.default_cache_duration).ok_or(ConfigError::CacheDuration)?;
    let program: PathBuf = bin_dir.join(&entry.name);
    let file = fs::metadata(&program).map_err(|error| ConfigError::Program {
        program: program.clone(),
        error,
    })?;
    if !file.is_file() || file.permissions().mode() & 0o111 == 0 {
        return Err(ConfigError::NotExecutable { program });
    }
    let variables = entry.env.into_iter().flatten();
    let variables = variables.map(|variable| (variable.name, variable.value.unwrap_or_default()));
    Ok(Provider {
        name: entry.name,
        program,
        arguments: entry.args.unwrap_or_default(),
        environment: variables.collect(),
        api_version: entry.api_version,
        patterns,
        default_cache_time,
        cache: Mutex::default(),
        runs: Flights::default(),
    })
}

/// `HOST[:PORT][/PATH]`. Only the host may have wildcards.
fn pattern(text: &str) -> Result<ImagePattern, ConfigError> {
    let address: &str = text.split('/').next().unwrap_or_default();
    let (host, port) = address.split_once(':').unwrap_or((address, "0"));
    if host.is_empty() || port.parse::<u16>().is_err() || text.contains(char::is_whitespace) {
        return Err(ConfigError::Pattern {
            text: text.to_owned(),
        });
    }
    Ok(ImagePattern::of(text))
}
