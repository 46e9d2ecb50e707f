//! `cp`: files and directories to and from a container, as an archive through its `tar`.

mod archive;
mod pipe;

use super::exec::ExecArgs;
use crate::{console::Console, error::CliError, exit};
use pontoon_client::{
    internal::messages::ExecOverrides,
    messages::ExecStart,
    streams::{Exec, ExecStdout, Said},
};
use pontoon_operations::internal::Session;
use std::{
    io,
    path::{Path, PathBuf},
};
use tokio::task::{JoinError, spawn_blocking};

/// Arguments of `cp`.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct CpArgs {
    /// What to copy: a local path, POD:PATH or NAMESPACE/POD:PATH.
    #[arg(value_name = "FILE | POD:FILE")]
    pub source: String,
    /// The name of the copy, or a directory to put it in.
    #[arg(value_name = "POD:FILE | FILE")]
    pub target: String,
    /// The container's name.
    #[arg(short, long, value_name = "NAME")]
    pub container: Option<String>,
}

/// A path in a pod.
#[derive(Debug, PartialEq, Eq)]
struct Remote<'a> {
    namespace: Option<&'a str>,
    pod: &'a str,
    path: &'a str,
}

/// Where commands run.
struct Container<'a> {
    session: &'a Session,
    start: ExecStart,
    is_root: bool,
}

impl CpArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        Box::pin(self.copy(session, console, false)).await
    }

    /// With `prefers_root`, as root unless the pod forbids that. Otherwise as the container's user.
    pub(crate) async fn copy(
        self,
        session: &Session,
        console: &mut Console,
        prefers_root: bool,
    ) -> Result<u8, CliError> {
        match (Remote::parse(&self.source), Remote::parse(&self.target)) {
            (Some(from), None) => {
                let container =
                    Box::pin(self.container(session, console, &from, prefers_root)).await?;
                Box::pin(container.download(console, from.path, &self.target)).await?;
            }
            (None, Some(to)) => {
                let container =
                    Box::pin(self.container(session, console, &to, prefers_root)).await?;
                Box::pin(container.upload(console, &self.source, to.path)).await?;
            }
            _ => {
                return Err(CliError::hinted(
                    "one path must be local, and the other POD:PATH",
                    "write ./ before a local name that has a colon",
                ));
            }
        }
        Ok(exit::OK)
    }

    async fn container<'s>(
        &self,
        session: &'s Session,
        console: &mut Console,
        remote: &Remote<'_>,
        prefers_root: bool,
    ) -> Result<Container<'s>, CliError> {
        if remote.path.is_empty() {
            return Err(CliError::usage(format!(
                "write a path after \"{}:\"",
                remote.pod
            )));
        }
        let namespace = remote.namespace.unwrap_or(&session.namespace);
        let pod = session
            .get_in(&session.builtin("pods"), namespace, remote.pod)
            .await?;
        let args = ExecArgs {
            target: remote.pod.to_owned(),
            container: self.container.clone(),
            stdin: false,
            tty: false,
            quiet: false,
            command: Vec::new(),
        };
        let start = args.start_in(&pod.value, console)?;
        let mut container = Container {
            session,
            start,
            is_root: prefers_root,
        };
        container.is_root = prefers_root && container.is_directory(console, "/").await.is_ok();
        Ok(container)
    }
}

impl<'a> Remote<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        if text.starts_with(['/', '.', ':']) {
            return None;
        }
        let (pod, path) = text.split_once(':')?;
        let (namespace, pod) = match pod.split_once('/') {
            Some((namespace, pod)) => (Some(namespace), pod),
            None => (None, pod),
        };
        Some(Self {
            namespace,
            pod,
            path,
        })
    }
}

impl Container<'_> {
    async fn download(&self, console: &mut Console, from: &str, to: &str) -> Result<(), CliError> {
        let (directory, name) = split(from);
        let mut target = PathBuf::from(to);
        if target.is_dir() {
            target.push(name);
        } else if to.ends_with('/') {
            return Err(CliError::usage(format!("{to} is not a directory")));
        }
        let member = format!("./{name}");
        let mut tar = self
            .exec(&["tar", "-cf", "-", "-C", directory, &member], false)
            .await?;
        let (sender, reader) = pipe::to_thread();
        let unpacking =
            spawn_blocking(move || archive::unpack(reader, Path::new(&member), &target));
        let ended = exit_code(&mut tar.output, console, Some(sender)).await;
        let unpacked = unpacking.await;
        // Without a code, unpacking has given up and tells why.
        if let Some(code) = ended? {
            tar_ended(code)?;
        }
        for warning in local(to, unpacked)?.warnings() {
            console.note(&warning);
        }
        Ok(())
    }

    async fn upload(&self, console: &mut Console, from: &str, to: &str) -> Result<(), CliError> {
        let source = local(from, Ok(std::fs::canonicalize(from)))?;
        let (directory, name) = if to.ends_with('/') || self.is_directory(console, to).await? {
            (to, split(from).1)
        } else {
            split(to)
        };
        // With -o the files belong to the container's user, and not to this machine's.
        let command = ["tar", "-xmof", "-", "-C", directory];
        let Exec { input, mut output } = self.exec(&command, true).await?;
        let (writer, mut receiver) = pipe::from_thread();
        let name = PathBuf::from(name);
        let packing = spawn_blocking(move || archive::pack(writer, &source, &name));
        let feeding = async {
            // tar may end before it has read the archive's padding. Its exit code tells the rest.
            while let Some(bytes) = receiver.recv().await {
                let _ = input.write(bytes).await;
            }
            let _ = input.close().await;
            std::future::pending().await
        };
        let ended = tokio::select! {
            ended = exit_code(&mut output, console, None) => ended,
            never = feeding => never,
        };
        tar_ended(ended?.unwrap_or(1))?;
        while receiver.recv().await.is_some() {}
        local(from, packing.await)
    }

    async fn is_directory(&self, console: &mut Console, path: &str) -> Result<bool, CliError> {
        let mut test = self.exec(&["test", "-d", path], false).await?;
        Ok(exit_code(&mut test.output, console, None).await? == Some(0))
    }

    async fn exec(&self, command: &[&str], stdin: bool) -> Result<Exec, CliError> {
        let start = ExecStart {
            command: command.iter().map(|&word| word.to_owned()).collect(),
            stdin,
            ..self.start.clone()
        };
        if self.is_root {
            let root = ExecOverrides {
                user: "0:0".to_owned(),
                ..ExecOverrides::default()
            };
            return Ok(Box::pin(self.session.client.exec_with(start, root)).await?);
        }
        Ok(Box::pin(self.session.client.exec(start)).await?)
    }
}

/// Passes a command's output on until it ends. `None` when the reader has left before that.
async fn exit_code(
    output: &mut ExecStdout,
    console: &mut Console,
    reader: Option<pipe::Sender>,
) -> Result<Option<i32>, CliError> {
    while let Some(said) = output.next().await? {
        match said {
            Said::Stdout(bytes) => {
                if let Some(reader) = &reader
                    && reader.send(bytes).await.is_err()
                {
                    return Ok(None);
                }
            }
            Said::Stderr(bytes) => console.error_bytes(&bytes)?,
            Said::Exit(code) => return Ok(Some(code)),
        }
    }
    Err(CliError::usage(
        "the copy is incomplete: the connection ended",
    ))
}

fn tar_ended(code: i32) -> Result<(), CliError> {
    match code {
        0 => Ok(()),
        126 | 127 => Err(CliError::usage("cp needs the program tar in the container")),
        _ => Err(CliError::usage(format!(
            "the copy is incomplete: tar in the container ended with exit code {code}"
        ))),
    }
}

fn local<T>(path: &str, done: Result<io::Result<T>, JoinError>) -> Result<T, CliError> {
    let done = done.unwrap_or_else(|error| Err(io::Error::other(error)));
    done.map_err(CliError::file(path))
}

/// A directory and a name in it. The name is `.` for a path that ends in no name.
fn split(path: &str) -> (&str, &str) {
    let trimmed = path.trim_end_matches('/');
    match trimmed.rsplit_once('/').unwrap_or((".", trimmed)) {
        (_, "" | "." | "..") => (path, "."),
        ("", name) => ("/", name),
        parts => parts,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_told_apart_and_split() {
        let remote = Remote {
            namespace: Some("shop"),
            pod: "db",
            path: "/a:b",
        };
        assert_eq!(Remote::parse("shop/db:/a:b"), Some(remote));
        assert_eq!(Remote::parse("./a:b"), None);
        assert_eq!(split("/a"), ("/", "a"));
        assert_eq!(split("a/b/"), ("a", "b"));
        assert_eq!(split("-a"), (".", "-a"));
        assert_eq!(split("a/.."), ("a/..", "."));
        assert_eq!(split("/"), ("/", "."));
    }
}
