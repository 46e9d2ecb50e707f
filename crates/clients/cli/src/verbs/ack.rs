//! `ack`: marks the present findings of an object as known.

use super::written;
use crate::{arguments, console::Console, error::CliError, exit, globals::duration, limits};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_diagnosis::{
    Subject,
    internal::{Acknowledgement, Acknowledgements, Finding, Survey},
};
use pontoon_operations::internal::{Resource, Session, diagnosis, servers::visible_faults};
use pontoon_types::internal::ACKNOWLEDGED;
use pontoon_types::internal::suggest;
use serde_json::json;
use std::time::Duration;

/// Arguments of `ack`.
#[derive(Debug, clap::Args)]
pub(crate) struct AckArgs {
    /// The object as `why` names it, such as deploy/web, node/one or server/2.
    #[arg(value_name = "POD | TYPE/NAME")]
    target: String,
    /// How long it lasts, such as 2h or 7d. Without it: until it is removed.
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    period: Option<Duration>,
    /// A note that is shown with the finding.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Remove the acknowledgements of the object, or of its workload.
    #[arg(long, conflicts_with_all = ["period", "reason"])]
    remove: bool,
}

/// The object that has the annotation.
struct Holder {
    resource: Resource,
    object: Subject,
    /// The subject without a stored object, for which the holder is a shared ConfigMap.
    unstored: Option<Subject>,
}

#[derive(serde::Deserialize)]
struct PartialObject {
    metadata: ObjectMeta,
}

impl AckArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let terms = self.terms(session)?;
        let (mut holder, own) = Box::pin(Holder::find(session, &self.target)).await?;
        // A server's id stands for its name.
        if let Some(server) = holder.unstored.as_mut().filter(|it| it.kind == "Server") {
            let faults = Box::pin(visible_faults(session)).await;
            if let Some(fault) = faults
                .into_iter()
                .find(|it| it.member.to_string() == server.name)
            {
                server.name = fault.name;
            }
        }
        let named = holder.unstored.as_ref().unwrap_or(&holder.object);
        if self.remove {
            let remove = |all: &mut Acknowledgements| match &holder.unstored {
                Some(subject) => all.remove(subject),
                None => *all = Acknowledgements::default(),
            };
            let outcome = match Box::pin(holder.update(session, remove)).await? {
                true => "is no longer acknowledged",
                false => "has no acknowledgement of its own",
            };
            console.line(&format!("{named} {outcome}."))?;
            return Ok(exit::OK);
        }
        let survey = match holder.object.namespace.as_str() {
            "" => Survey::default(),
            namespace => Box::pin(diagnosis::sampled_survey(session, namespace)).await?,
        };
        let findings = Box::pin(holder.findings(session, &survey, own)).await;
        if findings.is_empty() {
            return Err(CliError::usage(format!(
                "{} has no finding to acknowledge",
                self.target
            )));
        }
        // Of several with one code, the most urgent is added last, and stays.
        let add = |all: &mut Acknowledgements| {
            for it in findings.iter().rev() {
                let fault = survey.causes.iter().find(|fault| fault.0 == *it);
                let effects = fault.map(|fault| fault.1.as_slice()).unwrap_or_default();
                all.add(it, effects, &terms);
            }
        };
        Box::pin(holder.update(session, add)).await?;
        for it in &findings {
            console.line(&format!("Acknowledged: {} ({terms})", it.title()))?;
            let fault = survey.causes.iter().find(|fault| fault.1.contains(it));
            if let Some(cause) = fault.map(|fault| &fault.0.subject).or(it.cause.as_ref())
                && findings.iter().all(|other| other.subject != *cause)
            {
                console.note(&format!("This does not acknowledge its cause, {cause}."));
            }
        }
        let kind = match &holder.unstored {
            Some(subject) => subject.kind.to_lowercase(),
            None => holder.resource.qualified_plural(),
        };
        let undo = suggest!(session.program() => "ack {}/{} --remove", kind, named.name)
            .in_namespace(&named.namespace);
        console.line(&format!("To undo: {undo}"))?;
        Ok(exit::OK)
    }

    fn terms(&self, session: &Session) -> Result<Acknowledgement, CliError> {
        let (reason, most) = (
            self.reason.clone().unwrap_or_default(),
            Acknowledgements::REASON_BYTES,
        );
        if reason.len() > most {
            return Err(CliError::usage(format!(
                "--reason takes at most {most} bytes"
            )));
        }
        let until = self.period.map(|period| {
            let end = session
                .now()
                .checked_add(period)
                .ok()
                .filter(|_| !period.is_zero());
            end.ok_or_else(|| CliError::usage("--for is zero or too long: leave it out for no end"))
        });
        Ok(Acknowledgement {
            until: until.transpose()?,
            reason,
        })
    }
}

impl Holder {
    /// With the finding of the target, if that is a stored object.
    async fn find(session: &Session, target: &str) -> Result<(Self, Option<Finding>), CliError> {
        if let Some((kind, name)) = target.split_once('/')
            && let Some(subject) = Acknowledgements::unstored(kind, &session.namespace, name)
        {
            let holder = Self {
                resource: session.builtin("configmaps"),
                object: Acknowledgements::config_map(&subject.namespace),
                unstored: Some(subject),
            };
            return Ok((holder, None));
        }
        let (resource, name) = arguments::object(session, target).await?;
        let found = session.get(&resource, &name).await?;
        let own = Box::pin(diagnosis::diagnose(session, &found.value)).await?;
        let (resource, object) = match &own.workload {
            Some(it) => (session.resource(&it.kind.to_lowercase()).await?, it.clone()),
            None => (resource, own.subject.clone()),
        };
        Ok((
            Self {
                resource,
                object,
                unstored: None,
            },
            Some(own),
        ))
    }

    /// Those of the target and of what it owns, the most urgent first. They come from a survey,
    /// because only there a cause has the level of its effects.
    async fn findings(
        &self,
        session: &Session,
        survey: &Survey,
        own: Option<Finding>,
    ) -> Vec<Finding> {
        let is_meant = |it: &Finding| match &own {
            None => self.unstored.as_ref() == Some(&it.subject),
            Some(own) if own.workload.is_some() => {
                it.workload == own.workload && it.state.code() == own.state.code()
            }
            Some(own) => *it.workload.as_ref().unwrap_or(&it.subject) == own.subject,
        };
        let mut all = Vec::from_iter(survey.findings().filter(|it| is_meant(it)).cloned());
        if self.unstored.is_some() {
            let servers = Box::pin(visible_faults(session)).await;
            all.extend(servers.iter().map(|it| it.finding()).filter(is_meant));
        }
        let is_new = |own: &Finding| all.iter().all(|it| it.subject != own.subject);
        let own = own.filter(|it| it.level.is_some() && is_new(it));
        all.extend(own);
        all.sort_by_key(|it| it.level);
        all
    }

    /// Returns whether anything has changed.
    async fn update(
        &self,
        session: &Session,
        change: impl Fn(&mut Acknowledgements),
    ) -> Result<bool, CliError> {
        for _ in 1..limits::ACK_ATTEMPTS {
            match Box::pin(self.write(session, &change)).await {
                Err(CliError::Server(error))
                    if matches!(error.reason(), Some("Conflict" | "AlreadyExists")) => {}
                result => return result,
            }
        }
        Box::pin(self.write(session, &change)).await
    }

    async fn write(
        &self,
        session: &Session,
        change: &impl Fn(&mut Acknowledgements),
    ) -> Result<bool, CliError> {
        let Subject {
            namespace, name, ..
        } = &self.object;
        let present = match session.get_in(&self.resource, namespace, name).await {
            Err(error) if error.is_not_found() && self.unstored.is_some() => None,
            found => Some(found?.typed::<PartialObject>()?.metadata),
        };
        let before = present
            .as_ref()
            .and_then(|it| it.annotations.as_ref()?.get(ACKNOWLEDGED));
        let mut all = Acknowledgements::parse(before.map(String::as_str), session.now());
        change(&mut all);
        let after = all.annotation();
        if after.as_ref() == before {
            return Ok(false);
        }
        let annotations = json!({ACKNOWLEDGED: after});
        // A manager of its own keeps `apply` from removing the annotation.
        let mut options = session.write_options(false);
        options.field_manager = "pontoon-ack".to_owned();
        if let Some(present) = present {
            let metadata =
                json!({"resourceVersion": present.resource_version, "annotations": annotations});
            let patch = written::merge(&json!({"metadata": metadata}));
            session
                .client
                .patch(self.resource.target(namespace, name), patch, options)
                .await?;
        } else {
            let metadata =
                json!({"name": name, "namespace": namespace, "annotations": annotations});
            let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
            session
                .client
                .create(
                    self.resource.target(namespace, ""),
                    object.to_string().into(),
                    options,
                )
                .await?;
        }
        Ok(true)
    }
}
