//! Commits per second of real databases with their default settings, each new in a directory.

use crate::figures::Effort;
use anyhow::{Context as _, Result};
use pontoon_launcher::run;
use std::path::Path;
use std::process::Command;

const SQLITE: &str = "
import sqlite3, sys, time
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.execute('create table rows (text)')
count, began = int(sys.argv[2]), time.monotonic()
for _ in range(count):
    database.execute('insert into rows values (?)', ['x' * 200])
print(count / (time.monotonic() - began))
";

/// The server has only a socket, in a directory of its own.
const PGBENCH: &str = r#"
set -e
PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1):$PATH
export PGDATA=$1/data PGHOST=$(mktemp -d) PGDATABASE=postgres
trap 'pg_ctl stop --mode immediate >&2; rm -r "$PGHOST"' EXIT
initdb --no-sync --auth trust >&2
pg_ctl start --log "$1/log" --options "-h '' -k $PGHOST" >&2
pgbench --initialize --scale 4 --quiet >&2
psql --command checkpoint >&2
pgbench --client 4 --time "$2" | sed -n 's/^tps = \([0-9.]*\).*/\1/p'
"#;

pub fn sqlite(directory: &Path, effort: Effort) -> Result<f64> {
    let home = tempfile::tempdir_in(directory)?;
    let (file, count) = (home.path().join("database"), effort.of(500).to_string());
    let mut python = Command::new("python3");
    let rate = run(python.args(["-c", SQLITE]).arg(file).arg(count))?;
    rate.trim().parse().context("SQLite's rate")
}

pub fn pgbench(directory: &Path, effort: Effort) -> Result<f64> {
    let home = tempfile::tempdir_in(directory)?;
    run(Command::new("chown").arg("postgres").arg(home.path()))?;
    // PostgreSQL refuses root, and only root may enter the directories above a volume.
    let mut command = Command::new("setpriv");
    command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]);
    command.args([
        "--inh-caps=+dac_read_search",
        "--ambient-caps=+dac_read_search",
    ]);
    command.args(["sh", "-c", PGBENCH, "-"]).arg(home.path());
    let seconds = effort.period.as_secs().to_string();
    let rate = run(command.arg(seconds).current_dir("/").env_remove("TMPDIR"))?;
    rate.trim().parse().context("pgbench's rate")
}
