//! `backup save`: a file that a cluster can be made of again, written whole or not at all.

use crate::{console::Console, error::CliError, exit, output::table};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt as _};
use pontoon_archive::{Reader, Summary, seal};
use pontoon_client::ClientError;
use pontoon_operations::internal::{Session, servers};
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// Arguments of `backup save`.
#[derive(Debug, clap::Args)]
pub struct BackupArgs {
    /// The file to write. An existing file is replaced when the backup is complete.
    #[arg(short, long, value_name = "FILE", required_unless_present_any = ["verify", "list"])]
    pub output: Option<PathBuf>,
    /// Check that this backup is complete and can be opened. It asks no server.
    #[arg(long, value_name = "FILE", conflicts_with = "output")]
    pub verify: Option<PathBuf>,
    /// Encrypt the backup with the passphrase in this file, or decrypt one.
    #[arg(long, value_name = "FILE")]
    pub passphrase_file: Option<PathBuf>,
    /// List the hourly backups that the servers keep on their own disks.
    #[arg(long, conflicts_with_all = ["output", "verify", "passphrase_file"])]
    pub list: bool,
}

impl BackupArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        if self.list {
            list_backups(session, console).await?;
            return Ok(exit::OK);
        }
        let Some(output) = &self.output else {
            return self.check(console);
        };
        let passphrase = self.passphrase()?;
        let made = make(session, output, passphrase.as_deref(), console).await?;
        console.line(&described(&made, output))?;
        if passphrase.is_none() {
            console.note(
                "Note: this file has every Secret and the keys of the certificate authorities. Who can read it controls \
                 the cluster. --passphrase-file encrypts it.",
            );
        }
        Ok(exit::OK)
    }

    /// Checks a backup.
    pub(crate) fn check(&self, console: &mut Console) -> Result<u8, CliError> {
        let passphrase = self.passphrase()?;
        let path = self.verify.as_deref().unwrap_or(Path::new(""));
        let summary = read(path, passphrase.as_deref(), path)?;
        console.line(&described(&summary, path))?;
        Ok(exit::OK)
    }

    fn passphrase(&self) -> Result<Option<Vec<u8>>, CliError> {
        let Some(path) = &self.passphrase_file else {
            return Ok(None);
        };
        let content = fs::read(path).map_err(CliError::file(path))?;
        let Some(passphrase) = seal::passphrase(&content) else {
            return Err(CliError::usage(format!(
                "{} is empty: write a passphrase on its first line",
                path.display()
            )));
        };
        Ok(Some(passphrase.to_vec()))
    }
}

/// Reads a backup to its end. An error names the file as `shown`.
fn read(path: &Path, passphrase: Option<&[u8]>, shown: &Path) -> Result<Summary, CliError> {
    let from = File::open(path).map_err(CliError::file(shown))?;
    let checked = Reader::open(BufReader::new(from), passphrase).and_then(Reader::check);
    checked.map_err(|error| CliError::Archive {
        path: shown.to_owned(),
        error,
    })
}

/// Makes the backup beside its place, reads it back, and gives it its name.
async fn make(
    session: &Session,
    output: &Path,
    passphrase: Option<&[u8]>,
    console: &mut Console,
) -> Result<Summary, CliError> {
    let failed = CliError::file(output);
    let directory = match output.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    let private = fs::Permissions::from_mode(0o600);
    let mut staged = tempfile::Builder::new()
        .prefix(".backup-")
        .permissions(private.clone())
        .tempfile_in(directory)
        .map_err(failed)?;
    // The mode above passes through the umask; this one does not.
    staged.as_file().set_permissions(private).map_err(failed)?;
    let (pieces, is_confirmed) = match session.client.backup().await {
        Ok(pieces) => (pieces.boxed(), true),
        Err(error) if error.lacks_majority() => {
            console.note(&format!(
                "Warning: {error}.\nWarning: this backup has what one server holds. Writes that the others acknowledged without it \
                 are missing, and the last writes in it may never have been acknowledged."
            ));
            (session.client.held_backup().await?.boxed(), false)
        }
        Err(error) => return Err(error.into()),
    };
    receive(pieces, &mut staged, output, passphrase).await?;
    staged.as_file().sync_all().map_err(failed)?;
    let summary = read(staged.path(), passphrase, output)?;
    if !is_confirmed
        && let Ok(Summary { header, .. }) = read(output, passphrase, output)
        && header.revision > summary.header.revision
    {
        let (path, revision) = (output.display(), summary.header.revision);
        return Err(CliError::hinted(
            format!(
                "{path} has revision {}, and this server only {revision}: the file stays",
                header.revision
            ),
            "name another file",
        ));
    }
    staged
        .persist(output)
        .map_err(|error| failed(error.error))?;
    File::open(directory)
        .and_then(|directory| directory.sync_all())
        .map_err(failed)?;
    Ok(summary)
}

async fn receive(
    mut pieces: BoxStream<'_, Result<Bytes, ClientError>>,
    to: &mut impl io::Write,
    output: &Path,
    passphrase: Option<&[u8]>,
) -> Result<(), CliError> {
    let failed = CliError::file(output);
    let mut sealer = None;
    if let Some(passphrase) = passphrase {
        let begun = seal::Sealer::new(passphrase);
        let (begun, first) = begun.map_err(|error| failed(io::Error::other(error)))?;
        to.write_all(&first).map_err(failed)?;
        sealer = Some(begun);
    }
    while let Some(piece) = pieces.next().await {
        let piece = piece?;
        let written = match &mut sealer {
            None => to.write_all(&piece),
            Some(sealer) => to.write_all(&sealer.add(&piece)),
        };
        written.map_err(failed)?;
    }
    if let Some(sealer) = sealer {
        to.write_all(&sealer.finish()).map_err(failed)?;
    }
    to.flush().map_err(failed)
}

fn described(summary: &Summary, path: &Path) -> String {
    let header = &summary.header;
    format!(
        "{}: cluster {} at revision {}, {} objects, of {}{}",
        path.display(),
        header.cluster,
        header.revision,
        summary.objects,
        header.time,
        if summary.sealed { ", sealed" } else { "" }
    )
}

/// Prints the backups on the disks of all servers that answer.
async fn list_backups(session: &Session, console: &mut Console) -> Result<(), CliError> {
    let servers = session.client.server_conditions().await?;
    let rows = servers.iter().flat_map(|server| {
        server.backups.iter().map(|backup| {
            let time = backup.time.parse::<jiff::Timestamp>();
            vec![
                servers::member_of(server).to_string(),
                time.map_or_else(|_| backup.time.clone(), |time| format!("{time:.0}")),
                backup.revision.to_string(),
                format!("{}Ki", backup.bytes.div_ceil(1 << 10)),
                backup.cluster_id.clone(),
                backup.path.clone(),
            ]
        })
    });
    let rows: Vec<Vec<String>> = rows.collect();
    if rows.is_empty() {
        console.note("No server has a backup yet. The first is made a minute after the start.");
    } else {
        let headings = ["MEMBER", "TIME", "REVISION", "SIZE", "CLUSTER", "FILE"];
        console.print(&table::headed(&headings, rows))?;
    }
    for fault in servers::faults_of(&servers)
        .iter()
        .filter(|it| it.subject == "backups")
    {
        console.note(&format!("Warning: {fault}"));
    }
    Ok(())
}
