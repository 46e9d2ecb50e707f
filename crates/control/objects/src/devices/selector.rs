//! Expressions that select devices. Their variable is that of Kubernetes' `CELDeviceSelector`.

use super::Offered;
use pontoon_expression::limits::MAX_EVALUATION_COST;
use pontoon_expression::{Bindings, Budget, Program, Type};
use serde_json::{Value, json};
use std::sync::LazyLock;

/// The cost of putting one attribute or capacity into the variable, in steps of an expression.
const FIELD_COST: u64 = 4;

/// The schema of `device`. An unknown domain is empty, but an unknown name in a domain is an error.
static DEVICE: LazyLock<Value> = LazyLock::new(|| {
    let map =
        |of: Value| json!({"type": "object", "maxProperties": 32, "additionalProperties": of});
    let [attributes, capacity] = [json!({}), json!({"x-cel-type": "quantity"})].map(|it| {
        let mut domains = map(map(it));
        domains["x-cel-missing"] = json!({});
        domains
    });
    json!({"type": "object", "properties": {
        "driver": {"type": "string"}, "allowMultipleAllocations": {"type": "boolean"},
        "attributes": attributes, "capacity": capacity,
    }})
});

/// A compiled selector.
#[derive(Debug, Clone)]
pub struct Selector(Program);

impl Selector {
    /// Compiles and checks an expression.
    ///
    /// # Errors
    /// What is wrong with it, for its author.
    pub fn compile(source: &str) -> Result<Self, String> {
        let failed = |error| format!("compilation failed: {error}");
        let program = Program::compile(source).map_err(failed)?;
        let variables = [("device", Type::of(&DEVICE)), ("cel", Type::Any)];
        let checked = program.check(&variables).map_err(failed)?;
        if !checked.result.may_be(&Type::Bool) {
            return Err(format!("must evaluate to bool, not {}", checked.result));
        }
        if checked.cost > MAX_EVALUATION_COST {
            return Err("exceeds the cost limit: use fewer nested loops".into());
        }
        Ok(Self(program))
    }

    /// Whether it selects a device, or why it has no value; and the steps that this took.
    pub fn test(&self, offered: &Offered) -> (Result<bool, String>, u64) {
        let (driver, mut schema, mut cost) = (&*offered.id.driver, DEVICE.clone(), FIELD_COST);
        let mut device = json!({
            "driver": driver, "allowMultipleAllocations": offered.is_shareable(),
            "attributes": {}, "capacity": {},
        });
        for (name, it) in offered.device.attributes.iter().flatten() {
            let (domain, name) = name.split_once('/').unwrap_or((driver, name));
            if it.version.is_some() {
                let domain = &mut schema["properties"]["attributes"]["properties"][domain];
                domain["properties"][name]["x-cel-type"] = "semver".into();
            }
            let text = it
                .string
                .as_deref()
                .or(it.version.as_deref())
                .map(Value::from);
            device["attributes"][domain][name] =
                text.or(it.int.map(Value::from)).unwrap_or(it.bool.into());
            cost += FIELD_COST;
        }
        for (name, it) in offered.device.capacity.iter().flatten() {
            let (domain, name) = name.split_once('/').unwrap_or((driver, name));
            device["capacity"][domain][name] = it.value.0.as_str().into();
            cost += FIELD_COST;
        }
        let mut budget = Budget::new(MAX_EVALUATION_COST);
        let verdict = self.0.test(
            &Bindings::new().typed("device", &device, &schema),
            &mut budget,
        );
        (
            verdict.map_err(|error| error.to_string()),
            cost + MAX_EVALUATION_COST - budget.left(),
        )
    }
}
