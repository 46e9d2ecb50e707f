//! `pontoon console`.

use crate::{
    server,
    sign_in::{Door, Keys},
};
use clap::{Arg, ArgMatches, Command};
use pontoon_cli::embed::{self, Cluster};
use std::net::{Ipv4Addr, TcpListener};
use std::{error::Error, process::ExitCode};

/// The subcommand `console`.
#[must_use]
pub fn command() -> Command {
    let port = Arg::new("port")
        .long("port")
        .value_name("PORT")
        .value_parser(clap::value_parser!(u16))
        .default_value("0")
        .help("The port on 127.0.0.1. 0 picks a free one");
    Command::new("console")
        .about("Serve the web console on this machine, and print its link")
        .arg(port)
}

/// Serves the console for the cluster that `open` gives, until the process is ended.
pub fn run(matches: &ArgMatches, open: &dyn Fn() -> Result<Cluster, embed::Error>) -> ExitCode {
    let port = matches.get_one::<u16>("port").copied().unwrap_or(0);
    match serve(port, open) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn serve(
    port: u16,
    open: &dyn Fn() -> Result<Cluster, embed::Error>,
) -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .map_err(|error| format!("port {port} cannot be listened on: {error}"))?;
    let address = listener.local_addr()?;
    let (runtime, listener) = server::prepare(listener)?;
    // It is opened once: a later `use-context` must not turn the console to another cluster.
    let cluster = runtime.block_on(async { open() })?;
    runtime.block_on(Box::pin(cluster.resources()))?;
    let (keys, link) = Keys::new(address);
    println!("Console: {link}");
    println!("The link works once, within a minute. Ctrl-C ends the console.");
    let door = Door::Own {
        keys,
        connect: Box::new(move || Ok(cluster.clone())),
    };
    server::serve(&runtime, listener, door);
    Ok(())
}
