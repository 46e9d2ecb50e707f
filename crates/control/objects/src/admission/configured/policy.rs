//! Validating and mutating admission policies (KEP-3488, KEP-3962).

use super::expressions::{Expression, VARIABLES, hold};
use super::matching::Matching;
use super::subject::{Subject, refusal};
use super::{Mutated, listed, params, text};
use crate::limits::POLICY_MESSAGE_BYTES;
use crate::{Review, Stop, fields};
use k8s_openapi::api::admissionregistration::v1::{
    AuditAnnotation, MatchCondition, MatchResources, Mutation, ParamKind,
    ValidatingAdmissionPolicyBindingSpec, Validation, Variable,
};
use pontoon_api::internal::apply_if_tests_hold;
use pontoon_expression::{Bindings, Budget};
use pontoon_state::{DecodeError, Object};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::sync::Arc;

/// A policy with the expressions of each list of its spec, in the same order.
pub(super) struct Policy {
    pub(super) name: String,
    pub(super) spec: PolicySpec,
    pub(super) matching: Matching,
    conditions: Vec<Expression>,
    variables: Vec<Expression>,
    validations: Vec<Expression>,
    messages: Vec<Expression>,
    annotations: Vec<Expression>,
    mutations: Vec<Expression>,
    /// The variables that any of them uses.
    used: Vec<&'static str>,
}

/// The spec of a validating or a mutating policy.
#[derive(Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PolicySpec {
    pub(super) audit_annotations: Option<Vec<AuditAnnotation>>,
    failure_policy: Option<String>,
    pub(super) match_conditions: Option<Vec<MatchCondition>>,
    pub(super) match_constraints: Option<MatchResources>,
    pub(super) mutations: Option<Vec<Mutation>>,
    pub(super) param_kind: Option<ParamKind>,
    pub(super) reinvocation_policy: Option<String>,
    pub(super) validations: Option<Vec<Validation>>,
    pub(super) variables: Option<Vec<Variable>>,
}

pub(super) struct Binding {
    name: String,
    /// The spec of a mutating binding is the same without actions.
    pub(super) spec: ValidatingAdmissionPolicyBindingSpec,
    matching: Matching,
}

/// A policy that a binding puts in force.
pub(super) struct Bound {
    pub(super) policy: Arc<Policy>,
    pub(super) binding: Arc<Binding>,
}

impl Policy {
    pub(super) fn new(object: &Object) -> Result<Self, DecodeError> {
        let spec: PolicySpec = spec_of(object)?;
        let mut policy = Self {
            name: object.key.name.to_string(),
            matching: Matching::of_resources(spec.match_constraints.clone().unwrap_or_default()),
            conditions: Expression::each(&spec.match_conditions, |it| &it.expression),
            variables: Expression::each(&spec.variables, |it| &it.expression),
            validations: Expression::each(&spec.validations, |it| &it.expression),
            messages: Expression::each(&spec.validations, |it| {
                it.message_expression.as_deref().unwrap_or("")
            }),
            annotations: Expression::each(&spec.audit_annotations, |it| &it.value_expression),
            mutations: Expression::each(&spec.mutations, |it| expression_of(it).unwrap_or("")),
            used: VARIABLES.into(),
            spec,
        };
        let lists = [
            &policy.conditions,
            &policy.variables,
            &policy.validations,
            &policy.messages,
            &policy.annotations,
            &policy.mutations,
        ];
        let is_used = |name: &&str| lists.into_iter().flatten().any(|it| it.uses(name));
        policy.used.retain(is_used);
        Ok(policy)
    }

    fn bind<T>(
        &self,
        subject: &Subject<'_>,
        params: &Value,
        budget: &mut Budget,
        work: impl FnOnce(&Bindings<'_>, &mut Budget) -> T,
    ) -> T {
        subject.bind(
            |name| self.used.contains(&name),
            |bindings| {
                let variables = listed(&self.spec.variables).iter().zip(&self.variables);
                let programs = variables.filter_map(|(variable, value)| {
                    Some((variable.name.as_str(), value.program.as_ref().ok()?))
                });
                work(
                    &bindings.json("params", params).variables(programs, budget),
                    budget,
                )
            },
        )
    }

    /// What a validation says when it does not hold.
    fn message(&self, index: usize, bindings: &Bindings<'_>, budget: &mut Budget) -> String {
        let computed = self.messages[index]
            .run(|program| program.text(bindings, budget))
            .unwrap_or_default();
        let fixed = listed(&self.spec.validations)[index].message.as_deref();
        let choices = [computed.trim(), fixed.unwrap_or("").trim()];
        let usable = |message: &&str| {
            (1..=POLICY_MESSAGE_BYTES).contains(&message.len()) && !message.contains('\n')
        };
        let plain = || format!("failed expression: {}", self.validations[index].source);
        choices
            .into_iter()
            .find(usable)
            .map_or_else(plain, str::to_owned)
    }

    fn ignores_errors(&self) -> bool {
        self.spec.failure_policy.as_deref() == Some("Ignore")
    }
}

impl Binding {
    pub(super) fn new(object: &Object) -> Result<Self, DecodeError> {
        let spec: ValidatingAdmissionPolicyBindingSpec = spec_of(object)?;
        Ok(Self {
            name: object.key.name.to_string(),
            matching: Matching::of_resources(spec.match_resources.clone().unwrap_or_default()),
            spec,
        })
    }
}

impl Bound {
    pub(super) fn validate(&self, review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
        let Some(subject) = self.subject(review, object)? else {
            return Ok(());
        };
        let budget = &mut Budget::default();
        for params in self.params(review)? {
            self.policy
                .bind(&subject, &params, budget, |bindings, budget| {
                    match hold(&self.policy.conditions, bindings) {
                        Ok(true) => self.judge(review, bindings, budget),
                        Err(error) if !self.policy.ignores_errors() => {
                            self.act(review, 0, "", &error)
                        }
                        _ => Ok(()),
                    }
                })?;
        }
        Ok(())
    }

    pub(super) fn mutate(&self, review: &Review<'_>, object: &Value) -> Result<Mutated, Stop> {
        let Some(mut subject) = self.subject(review, Some(object))? else {
            return Ok(Mutated::Skipped);
        };
        let (policy, budget, mut ran) = (&self.policy, &mut Budget::default(), false);
        for params in self.params(review)? {
            let holds = policy.bind(&subject, &params, budget, |bindings, _| {
                hold(&policy.conditions, bindings)
            });
            if !self.or_fail(review, holds)? {
                continue;
            }
            ran = true;
            for (spec, mutation) in listed(&policy.spec.mutations).iter().zip(&policy.mutations) {
                let change = policy.bind(&subject, &params, budget, |bindings, budget| {
                    mutation.run(|program| program.evaluate(bindings, budget))
                });
                let changed = change.and_then(|change| match spec.patch_type.as_str() {
                    "JSONPatch" => json_patch(&subject.object, &change),
                    _ => fields::merge(&subject.kind.schema(), &subject.object, &change),
                });
                self.or_fail(review, changed.and_then(|changed| subject.replace(changed)))?;
            }
        }
        if ran {
            subject.finish(object)
        } else {
            Ok(Mutated::Skipped)
        }
    }

    fn subject<'a>(
        &self,
        review: &'a Review<'a>,
        object: Option<&'a Value>,
    ) -> Result<Option<Subject<'a>>, Stop> {
        let kind = self.policy.matching.kind(review, object);
        let kind = kind.filter(|_| self.binding.matching.kind(review, object).is_some());
        kind.map(|kind| Subject::new(review, kind, object))
            .transpose()
    }

    fn params(&self, review: &Review<'_>) -> Result<Vec<Value>, Stop> {
        let found = params::find(
            review,
            self.policy.spec.param_kind.as_ref(),
            self.binding.spec.param_ref.as_ref(),
        )?;
        self.or_fail(
            review,
            found.map_err(|error| format!("failed to configure binding: {error}")),
        )
    }

    fn judge(
        &self,
        review: &Review<'_>,
        bindings: &Bindings<'_>,
        budget: &mut Budget,
    ) -> Result<(), Stop> {
        let policy = &self.policy;
        for (spec, annotation) in listed(&policy.spec.audit_annotations)
            .iter()
            .zip(&policy.annotations)
        {
            let value = self.or_fail(
                review,
                annotation.run(|program| program.evaluate(bindings, budget)),
            )?;
            if !text(&value).is_empty() {
                review.audit(
                    format!("{}/{}", policy.name, spec.key),
                    text(&value).to_owned(),
                );
            }
        }
        for (index, validation) in policy.validations.iter().enumerate() {
            match validation.run(|program| program.test(bindings, budget)) {
                Ok(false) => {
                    let reason = listed(&policy.spec.validations)[index]
                        .reason
                        .as_deref()
                        .unwrap_or("");
                    self.act(
                        review,
                        index,
                        reason,
                        &policy.message(index, bindings, budget),
                    )?;
                }
                Err(error) if !policy.ignores_errors() => self.act(review, index, "", &error)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Does what the binding asks for when a validation fails.
    fn act(
        &self,
        review: &Review<'_>,
        index: usize,
        reason: &str,
        message: &str,
    ) -> Result<(), Stop> {
        let actions = &self.binding.spec.validation_actions;
        let asks_for = |action: &str| actions.iter().any(|it| it == action);
        if asks_for("Audit") {
            let failure = json!([{
                "message": message, "policy": self.policy.name, "binding": self.binding.name,
                "expressionIndex": index, "validationActions": actions,
            }]);
            review.audit(
                "validation.policy.admission.k8s.io/validation_failure".to_owned(),
                failure.to_string(),
            );
        }
        if asks_for("Warn") {
            review.warn(format!("Validation failed for {}: {message}", self.title()));
        }
        if asks_for("Deny") {
            Err(self.denial(review, reason, message))
        } else {
            Ok(())
        }
    }

    /// Applies the failure policy. An error that is ignored gives the empty value.
    fn or_fail<T: Default>(
        &self,
        review: &Review<'_>,
        result: Result<T, String>,
    ) -> Result<T, Stop> {
        match result {
            Err(error) if !self.policy.ignores_errors() => Err(self.denial(review, "", &error)),
            other => Ok(other.unwrap_or_default()),
        }
    }

    fn denial(&self, review: &Review<'_>, reason: &str, message: &str) -> Stop {
        let (code, reason) = match reason {
            "Forbidden" => (403, reason),
            "RequestEntityTooLarge" => (413, reason),
            _ => (422, "Invalid"),
        };
        let message = format!("{} denied request: {message}", self.title());
        refusal(code, reason, &review.target.forbidden(&message), message)
    }

    fn title(&self) -> String {
        let phase = if self.policy.mutations.is_empty() {
            "Validating"
        } else {
            "Mutating"
        };
        format!(
            "{phase}AdmissionPolicy '{}' with binding '{}'",
            self.policy.name, self.binding.name
        )
    }
}

fn spec_of<T: Default + DeserializeOwned>(object: &Object) -> Result<T, DecodeError> {
    #[derive(Deserialize)]
    struct Partial<T> {
        spec: Option<T>,
    }
    Ok(object.decode::<Partial<T>>()?.spec.unwrap_or_default())
}

fn expression_of(mutation: &Mutation) -> Option<&str> {
    match &mutation.json_patch {
        Some(patch) => patch.expression.as_deref(),
        None => mutation.apply_configuration.as_ref()?.expression.as_deref(),
    }
}

/// A `test` that does not hold is a condition here and no error: the object stays as it is.
fn json_patch(object: &Value, operations: &Value) -> Result<Value, String> {
    apply_if_tests_hold(object, operations).map_err(|error| error.to_string())
}
