//! ConfigMaps and Secrets of texts and files.

use super::{WritingArgs, bare, registry, variables};
use crate::error::CliError;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use pontoon_operations::internal::files;
use serde_json::{Map, Value, json};
use std::path::{Path, PathBuf};

/// Where the data comes from.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct DataArgs {
    /// A key and its text.
    #[arg(long, value_name = "KEY=VALUE")]
    pub from_literal: Vec<String>,
    /// A file, a key and a file, or a directory of files. Without a key, the file's name is the
    /// key.
    #[arg(long, value_name = "[KEY=]FILE")]
    pub from_file: Vec<String>,
    /// A file with lines KEY=VALUE.
    #[arg(long, value_name = "FILE")]
    pub from_env_file: Vec<PathBuf>,
}

/// Arguments of `create configmap`.
#[derive(Debug, clap::Args)]
pub struct ConfigMapArgs {
    /// Its name.
    pub name: String,
    /// The keys and values.
    #[command(flatten)]
    pub data: DataArgs,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
}

/// The kinds of Secret that can be made of flags.
#[derive(Debug, clap::Subcommand)]
pub enum SecretKind {
    /// A Secret from texts and files.
    Generic(GenericSecretArgs),
    /// A Secret with a certificate and its key.
    Tls(TlsSecretArgs),
    /// A Secret for pulling images from a private registry.
    DockerRegistry(registry::RegistrySecretArgs),
}

/// Arguments of `create secret generic`.
#[derive(Debug, clap::Args)]
pub struct GenericSecretArgs {
    /// Its name.
    pub name: String,
    /// Its type.
    #[arg(long = "type", value_name = "TYPE")]
    pub kind: Option<String>,
    /// The keys and values.
    #[command(flatten)]
    pub data: DataArgs,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
}

/// Arguments of `create secret tls`.
#[derive(Debug, clap::Args)]
pub struct TlsSecretArgs {
    /// Its name.
    pub name: String,
    /// A file with the certificate, as PEM.
    #[arg(long, value_name = "FILE")]
    pub cert: PathBuf,
    /// A file with the key, as PEM.
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
}

type Data = Vec<(String, Vec<u8>)>;

impl ConfigMapArgs {
    pub(super) fn make(
        self,
        variable: fn(&str) -> Option<String>,
    ) -> Result<(Value, WritingArgs), CliError> {
        let mut value = bare("v1", "ConfigMap", &self.name);
        let (mut texts, mut binary) = (Map::new(), Map::new());
        for (key, bytes) in self.data.read(variable)? {
            match String::from_utf8(bytes) {
                Ok(text) => texts.insert(key, text.into()),
                Err(error) => binary.insert(key, BASE64_STANDARD.encode(error.as_bytes()).into()),
            };
        }
        for (field, map) in [("data", texts), ("binaryData", binary)] {
            if !map.is_empty() {
                value[field] = map.into();
            }
        }
        Ok((value, self.writing))
    }
}

impl SecretKind {
    pub(super) fn make(
        self,
        variable: fn(&str) -> Option<String>,
    ) -> Result<(Value, WritingArgs), CliError> {
        let (name, kind, data, writing) = match self {
            Self::Generic(args) => (
                args.name,
                args.kind,
                args.data.read(variable)?,
                args.writing,
            ),
            Self::DockerRegistry(args) => {
                let data = vec![(registry::KEY.to_owned(), args.config()?)];
                let kind = "kubernetes.io/dockerconfigjson".to_owned();
                (args.name, Some(kind), data, args.writing)
            }
            Self::Tls(args) => {
                let data = vec![
                    ("tls.crt".to_owned(), files::bytes(&args.cert)?),
                    ("tls.key".to_owned(), files::bytes(&args.key)?),
                ];
                (
                    args.name,
                    Some("kubernetes.io/tls".to_owned()),
                    data,
                    args.writing,
                )
            }
        };
        let mut value = bare("v1", "Secret", &name);
        if let Some(kind) = kind {
            value["type"] = kind.into();
        }
        let encoded: Map<String, Value> = data
            .into_iter()
            .map(|(key, bytes)| (key, json!(BASE64_STANDARD.encode(bytes))))
            .collect();
        if !encoded.is_empty() {
            value["data"] = encoded.into();
        }
        Ok((value, writing))
    }
}

impl DataArgs {
    fn read(&self, variable: fn(&str) -> Option<String>) -> Result<Data, CliError> {
        let mut data = Data::new();
        for literal in &self.from_literal {
            let (key, value) = literal
                .split_once('=')
                .filter(|(key, _)| !key.is_empty())
                .ok_or_else(|| {
                    CliError::usage(format!(
                        "invalid literal source {literal}, expected key=value"
                    ))
                })?;
            data.push((key.to_owned(), value.as_bytes().to_vec()));
        }
        for source in &self.from_file {
            of_files(source, &mut data)?;
        }
        for path in &self.from_env_file {
            let source = path.display().to_string();
            let found = variables::parse(&source, &files::bytes(path)?, variable)?;
            data.extend(
                found
                    .into_iter()
                    .map(|(name, value)| (name, value.into_bytes())),
            );
        }
        let mut keys: Vec<&String> = data.iter().map(|(key, _)| key).collect();
        keys.sort();
        match keys.windows(2).find(|pair| pair[0] == pair[1]) {
            None => Ok(data),
            Some(twice) => Err(CliError::usage(format!(
                "cannot add key {}, another key by that name already exists",
                twice[0]
            ))),
        }
    }
}

fn of_files(source: &str, data: &mut Data) -> Result<(), CliError> {
    if let Some((key, path)) = source.split_once('=') {
        if key.is_empty() || path.is_empty() {
            return Err(CliError::usage(format!(
                "invalid file source {source}, expected key=path or path"
            )));
        }
        data.push((key.to_owned(), files::bytes(Path::new(path))?));
        return Ok(());
    }
    let path = Path::new(source);
    let mut paths = vec![path.to_owned()];
    if path.is_dir() {
        paths = files::entries(path)?;
        paths.retain(|path| path.is_file());
    }
    for path in paths {
        let name = path
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default();
        data.push((name, files::bytes(&path)?));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn data_comes_from_texts_and_files() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a.conf");
        std::fs::write(&file, "x").unwrap();
        let env = directory.path().join("env");
        std::fs::write(&env, "# comment\nK=V\n\nE=\n").unwrap();
        let args = DataArgs {
            from_literal: vec!["l=a=b".to_owned()],
            from_file: vec![
                file.display().to_string(),
                format!("named={}", file.display()),
            ],
            from_env_file: vec![env],
        };
        let read: Vec<(String, String)> = args
            .read(|_| None)
            .unwrap()
            .into_iter()
            .map(|(key, value)| (key, String::from_utf8(value).unwrap()))
            .collect();
        let expected = [
            ("l", "a=b"),
            ("a.conf", "x"),
            ("named", "x"),
            ("K", "V"),
            ("E", ""),
        ];
        assert_eq!(
            read,
            expected.map(|(key, value)| (key.to_owned(), value.to_owned()))
        );
        let twice = DataArgs {
            from_literal: vec!["a=1".into(), "a=2".into()],
            ..DataArgs::default()
        };
        assert!(twice.read(|_| None).is_err());
    }
}
