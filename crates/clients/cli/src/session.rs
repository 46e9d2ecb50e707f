//! Opens the session that flags and kubeconfig choose.

use crate::{
    error::CliError,
    globals::{Globals, Surroundings},
    invocation::Invocation,
    kubeconfig,
};
use pontoon_client::{Client, Transport, history::agent_of_one_run, sign_in::SignIn};
use pontoon_identity::{CertificateSummary, internal::expiry_warning, kubeconfig::Profile};
use pontoon_operations::internal::{Session, SessionSettings};
use std::time::Duration;

/// No answer takes longer than this when `--request-timeout=0` asks to wait forever: a day.
const FOREVER: Duration = Duration::from_secs(86_400);

/// Of the cluster that flags and environment choose.
pub fn open(invocation: &Invocation) -> Result<Session, CliError> {
    open_profile(&kubeconfig::read(invocation)?, invocation)
}

/// Of a kubeconfig that was read.
pub(crate) fn open_profile(
    profile: &Profile,
    invocation: &Invocation,
) -> Result<Session, CliError> {
    let agent = agent_of_one_run(&format!("pontoon/{}", invocation.surroundings.version));
    connect(&agent, profile, invocation)
}

/// As [`open`], with this user agent.
pub fn open_as(agent: &str, invocation: &Invocation) -> Result<Session, CliError> {
    connect(agent, &kubeconfig::read(invocation)?, invocation)
}

fn connect(agent: &str, profile: &Profile, invocation: &Invocation) -> Result<Session, CliError> {
    let (globals, surroundings) = (&invocation.globals, &invocation.surroundings);
    let transport = Transport::from_profile(profile, SignIn::new(profile)?, agent)?;
    if let Some(epochs) = kubeconfig::epochs(&profile.base, surroundings.variable) {
        transport.refuse_superseded(epochs);
    }
    let mut session = over(
        Client::new(&transport),
        &profile.base.namespace,
        globals,
        surroundings,
    );
    let credentials = profile.base.credentials.as_ref();
    let shown = credentials.and_then(|it| CertificateSummary::of(it.chain().first()?).ok());
    session.expiry_warning = shown.and_then(|it| expiry_warning(&it, session.now()));
    Ok(session)
}

/// Over a client that exists.
pub fn over(
    client: Client,
    namespace: &str,
    globals: &Globals,
    surroundings: &Surroundings,
) -> Session {
    let client = match globals.request_timeout {
        None => client,
        Some(Duration::ZERO) => client.with_deadline(FOREVER),
        Some(deadline) => client.with_deadline(deadline),
    };
    let settings = SessionSettings {
        namespace: globals.namespace.as_deref().unwrap_or(namespace).to_owned(),
        namespace_is_given: globals.namespace.is_some(),
        variable: surroundings.variable,
        now: surroundings.now,
        program: globals.program(),
    };
    Session::new(client, settings)
}
