//! `why`: in words, why an object waits, fails or sits where it does, or what is ill in the cluster.

mod connection;
mod report;

use crate::{
    arguments::{self, Wanted},
    console::Console,
    error::CliError,
    exit,
    limits::WHY_COMMITS_PERIOD,
    output::json,
};
use pontoon_diagnosis::internal::Survey;
use pontoon_operations::internal::{Session, diagnosis, servers};
use report::Report;

/// Arguments of `why`.
#[derive(Debug, clap::Args)]
pub struct WhyArgs {
    /// POD or TYPE/NAME such as deploy/web, svc/web, node/one. Without it: all that is unhealthy in the cluster, or in the namespace of -n.
    #[arg(value_name = "POD | TYPE/NAME | TYPE NAME")]
    pub targets: Vec<String>,
    /// A connection to explain instead.
    #[command(flatten)]
    pub connection: connection::ConnectionArgs,
}

/// `why` with all its flags.
#[derive(Debug, clap::Args)]
pub(crate) struct WhyOptions {
    #[command(flatten)]
    pub(crate) args: WhyArgs,
    /// Print the findings with their codes and fields.
    #[arg(short, long, value_name = "FORMAT", value_parser = ["json"])]
    pub(crate) output: Option<String>,
    /// Exit with 1 if a fault is found or a connection is stopped, and with 2 on an error.
    #[arg(long)]
    pub(crate) exit_code: bool,
}

impl WhyOptions {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (report, error) = Box::pin(self.args.report(session)).await?;
        if let Some(error) = error {
            // A script could take a partial document for the whole.
            if self.output.is_none() {
                console.print(&report.to_string())?;
            }
            return Err(error);
        }
        console.print(&match self.output {
            Some(_) => json::pretty(&report.document()),
            None => report.to_string(),
        })?;
        Ok(if self.exit_code {
            report.exit_code()
        } else {
            exit::OK
        })
    }
}

impl WhyArgs {
    /// The report, and the error at which it ends early.
    async fn report(self, session: &Session) -> Result<(Report, Option<CliError>), CliError> {
        // `why pod web` names one object, as everywhere; `why web` a pod.
        let named = match &self.targets[..] {
            [] if self.connection.is_asked() => {
                return Err(CliError::usage(
                    "a connection has two ends: name the other one, such as `pontoon why web --to db`",
                ));
            }
            [] => {
                let survey = tokio::select! {
                    biased;
                    survey = Box::pin(survey(session)) => survey?,
                    fault = Box::pin(stopped_writes(session)) => {
                        return Ok((Report::Objects(vec![(fault.finding(), Vec::new())]), None));
                    }
                };
                let servers = Box::pin(servers::visible_faults(session)).await;
                let trial = Box::pin(super::cluster::trial::notice(session)).await;
                return Ok((Report::of_survey(&servers, survey, trial), None));
            }
            [one] => vec![arguments::object(session, one).await?],
            several => match arguments::asked(session, several).await? {
                Wanted::Objects(objects) => objects,
                Wanted::Collections(_) => Vec::new(),
            },
        };
        let (mut objects, mut connections) = (Vec::new(), Vec::new());
        let each = async {
            for (resource, name) in named {
                let found = session.get(&resource, &name).await?;
                if let Some(more) = Box::pin(self.connection.explain(session, &found)).await? {
                    connections.extend(more);
                    continue;
                }
                let finding = diagnosis::diagnose(session, &found.value).await?;
                let isolation = Box::pin(connection::isolation(session, &found)).await;
                objects.push((finding, isolation.unwrap_or_default()));
            }
            Ok::<(), CliError>(())
        };
        let error = Box::pin(each).await.err();
        let report = match self.connection.is_asked() {
            true => Report::Connections(connections),
            false => Report::Objects(objects),
        };
        Ok((report, error))
    }
}

/// Ends when the leader commits nothing. Reads can wait behind such writes, and so can a survey.
async fn stopped_writes(session: &Session) -> servers::Fault {
    loop {
        tokio::time::sleep(WHY_COMMITS_PERIOD).await;
        let faults = servers::faults(session).await.unwrap_or_default();
        if let Some(fault) = faults.into_iter().find(servers::Fault::stops_writes) {
            return fault;
        }
    }
}

/// Of the whole cluster, unless a namespace is given or the user may list nothing there.
async fn survey(session: &Session) -> Result<Survey, CliError> {
    let of = async |namespace: &str| diagnosis::survey(session, namespace).await;
    if session.namespace_is_given {
        // Lists of a missing namespace are empty, which would look healthy.
        let namespaces = session.builtin("namespaces");
        if !session.namespace.is_empty()
            && let Err(error) = session.get(&namespaces, &session.namespace).await
            && !error.is_forbidden()
        {
            return Err(error.into());
        }
        return Ok(of(&session.namespace).await?);
    }
    let whole = of("").await?;
    if !whole.is_blind() {
        return Ok(whole);
    }
    let mut own = of(&session.namespace).await?;
    own.unchecked.extend(whole.unchecked);
    Ok(own)
}
