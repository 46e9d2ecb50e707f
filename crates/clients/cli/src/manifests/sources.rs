//! Where manifests are read from: files, directories, standard input, URLs and kustomizations.

use super::FileArgs;
use crate::{console::Console, error::CliError, limits};
use pontoon_compose_client::internal::is_compose;
use pontoon_operations::internal::{Session, files};
use pontoon_types::internal::suggest;
use std::{
    ffi::OsStr,
    io,
    path::{Path, PathBuf},
    process::Stdio,
};
use tokio::{io::AsyncReadExt as _, process::Command};

/// What a file may be called to be read as a part of its directory.
const EXTENSIONS: [&str; 3] = ["json", "yaml", "yml"];

/// A source's name, and what it holds.
pub type Source = (String, Vec<u8>);

impl FileArgs {
    /// Everything that the flags name, in their order.
    pub(super) async fn sources(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Vec<Source>, CliError> {
        let is_input = |given: &PathBuf| given.as_os_str() == "-";
        if session.is_confined()
            && (self.kustomize.is_some() || !self.filename.iter().all(is_input))
        {
            return Err(CliError::usage(
                "only standard input can be read here: use -f -",
            ));
        }
        let mut left = limits::MANIFEST_BYTES;
        let mut sources = Vec::new();
        let mut add = |left: &mut usize, name: String, bytes: Vec<u8>| {
            *left = left.saturating_sub(bytes.len());
            sources.push((name, bytes));
        };
        for given in &self.filename {
            let shown = given.display().to_string();
            if shown == "-" {
                let read = console.read_input(left).await;
                let bytes = read.map_err(CliError::file("STDIN"))?;
                add(&mut left, "STDIN".to_owned(), bytes);
            } else if shown.starts_with("http://") || shown.starts_with("https://") {
                let bytes = fetch(session, &shown, left).await?;
                add(&mut left, shown, bytes);
            } else {
                for path in paths(given, self.recursive)? {
                    let bytes = files::up_to(&path, left)?;
                    let name = path.display().to_string();
                    // Compose files of one directory are often alternatives, and their order counts.
                    if path != *given && is_compose(&name, &bytes) {
                        let note =
                            format!("{name} is a compose file, and is left out: name it with -f");
                        if self.flags.prune {
                            return Err(CliError::hinted(
                                note,
                                "with --prune, name each file of such a directory",
                            ));
                        }
                        console.note(&format!("Warning: {note}"));
                    } else {
                        add(&mut left, name, bytes);
                    }
                }
            }
        }
        if let Some(directory) = &self.kustomize {
            let bytes = build(session, directory, left).await?;
            add(&mut left, directory.display().to_string(), bytes);
        }
        Ok(sources)
    }
}

/// A file itself, or the manifests of a directory.
fn paths(given: &Path, recursive: bool) -> Result<Vec<PathBuf>, CliError> {
    if !given.is_dir() {
        return Ok(vec![given.to_owned()]);
    }
    let mut paths = Vec::new();
    collect(given, recursive, 0, &mut paths)?;
    if paths.is_empty() {
        return Err(CliError::hinted(
            format!(
                "the directory {:?} has no file that ends in .json, .yaml or .yml",
                given.display().to_string()
            ),
            "-R reads the directories in it, too",
        ));
    }
    Ok(paths)
}

/// The manifests of a directory, in the order of their names.
pub(super) fn collect(
    directory: &Path,
    recursive: bool,
    depth: usize,
    paths: &mut Vec<PathBuf>,
) -> Result<(), CliError> {
    for path in files::entries(directory)? {
        let extension = path.extension().and_then(OsStr::to_str);
        if path.is_dir() {
            if recursive && depth < limits::DIRECTORY_DEPTH {
                collect(&path, recursive, depth + 1, paths)?;
            }
        } else if extension.is_some_and(|extension| EXTENSIONS.contains(&extension)) {
            paths.push(path);
        }
    }
    Ok(())
}

/// What a URL holds. curl fetches it, with the proxies and certificates that it is set up with.
async fn fetch(session: &Session, url: &str, limit: usize) -> Result<Vec<u8>, CliError> {
    let arguments = ["-fsSL", "--retry", "3", "--", url];
    match output(session, "curl", &arguments, limit).await? {
        Some(bytes) => Ok(bytes),
        None => Err(CliError::hinted(
            format!("{url} cannot be fetched without curl"),
            "install curl, or save the file yourself and name it with -f",
        )),
    }
}

/// The manifests of a kustomization. kustomize builds it, or kubectl, which has kustomize in it.
async fn build(session: &Session, directory: &Path, limit: usize) -> Result<Vec<u8>, CliError> {
    let shown = directory.display().to_string();
    for (program, verb) in [("kustomize", "build"), ("kubectl", "kustomize")] {
        if let Some(bytes) = output(session, program, &[verb, &shown], limit).await? {
            return Ok(bytes);
        }
    }
    Err(CliError::hinted(
        "-k needs kustomize or kubectl, and neither is installed",
        "install one of them, or give the manifests themselves with -f",
    ))
}

/// What a program prints, at most `limit` bytes; none where it is not installed. It complains to
/// our standard error.
async fn output(
    session: &Session,
    program: &str,
    arguments: &[&str],
    limit: usize,
) -> Result<Option<Vec<u8>>, CliError> {
    let wrong = CliError::file(program);
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null());
    command.stdout(Stdio::piped()).kill_on_drop(true);
    if let Some(path) = (session.variable)("PATH") {
        command.env("PATH", path);
    }
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(wrong(error)),
    };
    let mut bytes = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        let limit = u64::try_from(limit).unwrap_or(u64::MAX);
        let mut stdout = stdout.take(limit.saturating_add(1));
        stdout.read_to_end(&mut bytes).await.map_err(wrong)?;
    }
    let line = suggest!("{}", program).with_argv(arguments.iter().copied());
    if bytes.len() > limit {
        return Err(CliError::usage(format!(
            "`{line}` printed more than the {} MiB that a command reads",
            limits::MANIFEST_BYTES >> 20
        )));
    }
    let status = child.wait().await.map_err(wrong)?;
    if status.success() {
        Ok(Some(bytes))
    } else {
        Err(CliError::usage(format!("`{line}` failed: {status}")))
    }
}
