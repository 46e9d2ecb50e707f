//! `why`: in words, why an object waits, fails or sits where it does, or what is ill in the cluster.

mod connection;

use crate::{
    console::Console,
    diagnosis,
    error::CliError,
    exit, pods,
    session::{Session, Wanted},
};
use pontoon_diagnosis::Survey;

/// Arguments of `why`.
#[derive(Debug, clap::Args)]
pub struct WhyArgs {
    /// POD or TYPE/NAME such as deploy/web, svc/web, node/one. Without it: all that is ill in the cluster, or in the namespace of -n.
    #[arg(value_name = "POD | TYPE/NAME | TYPE NAME")]
    pub targets: Vec<String>,
    /// A connection to explain instead.
    #[command(flatten)]
    pub connection: connection::ConnectionArgs,
}

impl WhyArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        // `why pod web` names one object, as everywhere; `why web` a pod.
        let named = match &self.targets[..] {
            [] if self.connection.is_asked() => {
                return Err(CliError::usage(
                    "a connection has two ends: name the other one, such as `pontoon why web --to db`",
                ));
            }
            [] => {
                let survey = survey(session).await?;
                for fault in Box::pin(super::cluster::conditions::visible_faults(session)).await {
                    console.line(&format!("{fault}\n"))?;
                }
                console.print(&survey.to_string())?;
                return Ok(exit::OK);
            }
            [one] => vec![pods::parse(session, one).await?],
            several => match session.asked(several).await? {
                Wanted::Objects(objects) => objects,
                Wanted::Collections(_) => Vec::new(),
            },
        };
        for (index, (resource, name)) in named.into_iter().enumerate() {
            let found = session.get(&resource, &name).await?;
            if let Some(answer) = Box::pin(self.connection.explain(session, &found)).await? {
                console.print(&answer)?;
                continue;
            }
            let finding = diagnosis::diagnose(session, &found.value).await?;
            if index > 0 {
                console.line("")?;
            }
            console.print(&finding.to_string())?;
            if let Some(isolation) = Box::pin(connection::isolation(session, &found)).await {
                console.print(&isolation)?;
            }
        }
        Ok(exit::OK)
    }
}

/// Of the whole cluster, unless a namespace is given or the user may list nothing there.
async fn survey(session: &Session) -> Result<Survey, CliError> {
    let of = async |namespace: &str| {
        diagnosis::resolve(session, |known| known.survey(namespace, session.now())).await
    };
    if session.namespace_is_given {
        return of(&session.namespace).await;
    }
    let whole = of("").await?;
    if whole.objects > 0 || whole.unchecked.is_empty() {
        return Ok(whole);
    }
    let mut own = of(&session.namespace).await?;
    own.unchecked.extend(whole.unchecked);
    Ok(own)
}
