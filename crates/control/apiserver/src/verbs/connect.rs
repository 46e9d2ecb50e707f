//! Admission of requests that open a stream: exec, attach, port-forward and proxy.

use super::Verbs;
use crate::error::VerbError;
use crate::request::{Caller, Target, Verb};
use pontoon_node_service::ExecOptions;
use pontoon_objects::Operation;
use pontoon_wire::internal::pontoon::v1::ExecOverrides;
use serde_json::{Value, json};

impl Verbs {
    /// Asks policies and webhooks about a connection. Gives its options as they leave them.
    ///
    /// # Errors
    /// What admission says.
    pub(crate) async fn admit_connection(
        &self,
        caller: &Caller,
        target: &Target,
        mut options: Value,
    ) -> Result<Value, VerbError> {
        let part = match target.subresource.as_str() {
            "exec" => "Exec",
            "attach" => "Attach",
            "portforward" => "PortForward",
            _ => "Proxy",
        };
        options["apiVersion"] = "v1".into();
        options["kind"] = format!("{}{part}Options", target.descriptor().kind).into();
        let mut request = self.request(caller, Verb::Create, None, false);
        let (writer, view) = (self.writer(), self.replica.view());
        let admitted = writer.draft(&mut request, &view, &[()], |draft, ()| {
            let mut options = options.clone();
            draft
                .admit(Operation::Connect, target, &mut options)
                .map(|_| options)
        });
        Ok(admitted.await?.1.remove(0))
    }

    /// The same for exec and attach.
    ///
    /// # Errors
    /// What admission says.
    pub(crate) async fn admit_exec(
        &self,
        caller: &Caller,
        target: &Target,
        asked: ExecOptions,
        overrides: Option<&ExecOverrides>,
    ) -> Result<ExecOptions, VerbError> {
        let mut options = json!({
            "container": asked.container, "command": asked.command,
            "stdin": asked.stdin, "stdout": true, "stderr": !asked.tty, "tty": asked.tty,
        });
        if let Some(overrides) = overrides {
            // The right to exec alone must not give more than the pod's author has chosen.
            let pods = Target::new(target.kind.clone(), &target.namespace, "");
            self.permit_verb(caller, Verb::Create, &pods).await?;
            options["user"] = json!(overrides.user);
            options["workingDir"] = json!(overrides.working_dir);
            // Values may be secret.
            options["env"] = json!(Vec::from_iter(overrides.env.keys()));
        }
        let options = self.admit_connection(caller, target, options).await?;
        Ok(ExecOptions {
            container: options["container"].as_str().unwrap_or("").to_owned(),
            command: serde_json::from_value(options["command"].clone()).unwrap_or_default(),
            stdin: options["stdin"] == true,
            tty: options["tty"] == true,
        })
    }
}
