//! PriorityLevelConfiguration: a share of a server, and how many requests may wait for it.

use super::flow_schema::{BEHAVIOUR, conditions, fixed, instead_of_zero};
use super::typed::{Definition, spec_and_status};
use crate::flow_control::{self, CATCH_ALL, EXEMPT};
use crate::kind::{Behaviour, Column, Descriptor, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::flowcontrol::v1::{
    LimitedPriorityLevelConfiguration as Limited, PriorityLevelConfiguration as Level,
    PriorityLevelConfigurationSpec as Spec, QueuingConfiguration as Queuing,
};
use serde_json::{Value, json};

pub(super) struct PriorityLevels;

static DESCRIPTOR: Descriptor = Descriptor {
    subresources: &[Subresource::status("PriorityLevelConfiguration")],
    columns: &[
        Column::NAME,
        Column::text("Type", "Whether its requests can be made to wait."),
        Column::text("NominalConcurrencyShares", "Its share of a busy server."),
        Column::text("Queues", "Without effect: each flow has its own queue."),
        Column::text("HandSize", "A factor of the length of a flow's queue."),
        Column::text("QueueLengthLimit", "The other factor."),
        Column::AGE,
    ],
    ..Descriptor::of::<Level>("prioritylevelconfiguration")
};

/// Kubernetes' default, and its most.
const QUEUES: i32 = 64;
const MOST_QUEUES: i32 = 10_000_000;

/// Kubernetes deals a hand of queues from this many bits of a hash.
const HASH_BITS: f64 = 60.0;

impl Definition for PriorityLevels {
    type Object = Level;
    const STATUS_KEEPS_METADATA: bool = true;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = BEHAVIOUR;
    const GENERATION: bool = true;

    spec_and_status!();

    fn default(object: &mut Level) {
        object.status.get_or_insert_default();
        let spec = object.spec.get_or_insert_default();
        if let Some(exempt) = &mut spec.exempt {
            exempt.nominal_concurrency_shares.get_or_insert(0);
            exempt.lendable_percent.get_or_insert(0);
        }
        if let Some(limited) = &mut spec.limited {
            limited.nominal_concurrency_shares.get_or_insert(30);
            limited.lendable_percent.get_or_insert(0);
            if let Some(queuing) = &mut limited.limit_response.get_or_insert_default().queuing {
                instead_of_zero(&mut queuing.queues, QUEUES);
                instead_of_zero(&mut queuing.hand_size, 8);
                instead_of_zero(&mut queuing.queue_length_limit, 50);
            }
        }
    }

    fn validate(object: &Level, errors: &mut Errors) {
        let name = object.metadata.name.as_deref().unwrap_or_default();
        if let Some(spec) = &object.spec {
            validate_spec(name, spec, errors);
            if name == CATCH_ALL {
                fixed(flow_control::levels(), name, &json!(spec), errors);
            }
        }
    }

    fn validate_status(object: &Level, errors: &mut Errors) {
        let all = object
            .status
            .iter()
            .flat_map(|status| status.conditions.iter().flatten());
        conditions(all.map(|it| it.type_.as_deref()), errors);
    }

    fn warnings(object: &Level) -> Vec<String> {
        let spec = object.spec.clone().unwrap_or_default();
        let (exempt, limited) = (
            spec.exempt.unwrap_or_default(),
            spec.limited.unwrap_or_default(),
        );
        let is_set = |number: Option<i32>| number.is_some_and(|number| number != 0);
        let lends = "a level uses whatever the others leave";
        let never_waits = "exempt requests never wait";
        let queues = queuing(&limited).and_then(|queuing| queuing.queues);
        let all = [
            (
                is_set(limited.lendable_percent),
                "limited.lendablePercent",
                lends,
            ),
            (
                limited.borrowing_limit_percent.is_some(),
                "limited.borrowingLimitPercent",
                lends,
            ),
            (
                queues.is_some_and(|queues| queues != QUEUES),
                "limited.limitResponse.queuing.queues",
                "each flow has a queue of its own",
            ),
            (
                is_set(exempt.nominal_concurrency_shares),
                "exempt.nominalConcurrencyShares",
                never_waits,
            ),
            (
                is_set(exempt.lendable_percent),
                "exempt.lendablePercent",
                never_waits,
            ),
        ];
        let set = all.into_iter().filter(|(is_set, ..)| *is_set);
        set.map(|(_, field, why)| format!("spec.{field}: it has no effect in Pontoon, where {why}"))
            .collect()
    }

    fn cells(object: &Level) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let limited = spec.limited.unwrap_or_default();
        let queuing = queuing(&limited).cloned().unwrap_or_default();
        let shown = |number: Option<i32>| number.map_or(Value::from("<none>"), Value::from);
        vec![
            spec.type_.into(),
            shown(limited.nominal_concurrency_shares),
            shown(queuing.queues),
            shown(queuing.hand_size),
            shown(queuing.queue_length_limit),
        ]
    }
}

fn queuing(limited: &Limited) -> Option<&Queuing> {
    limited.limit_response.as_ref()?.queuing.as_ref()
}

fn validate_spec(name: &str, spec: &Spec, errors: &mut Errors) {
    let path = Path::new("spec");
    let (of_type, of_limited, of_exempt) = (
        path.child("type"),
        path.child("limited"),
        path.child("exempt"),
    );
    if (name == EXEMPT) != (spec.type_ == "Exempt") {
        let detail = "must be 'Exempt' if and only if `name` is 'exempt'";
        errors.invalid(&of_type, &spec.type_, detail);
    }
    match spec.type_.as_str() {
        "Exempt" => {
            if spec.limited.is_some() {
                errors.forbidden(&of_limited, "must be nil if the type is not Limited");
            }
            if let Some(exempt) = &spec.exempt {
                shares(
                    exempt.nominal_concurrency_shares,
                    exempt.lendable_percent,
                    &of_exempt,
                    errors,
                );
            }
        }
        "Limited" => {
            if spec.exempt.is_some() {
                errors.forbidden(&of_exempt, "must be nil if the type is Limited");
            }
            match &spec.limited {
                Some(limited) => validate_limited(limited, &of_limited, errors),
                None => errors.required(&of_limited, "must not be empty when type is Limited"),
            }
        }
        other => errors.not_supported(&of_type, other, &["Exempt", "Limited"]),
    }
}

fn shares(nominal: Option<i32>, lendable: Option<i32>, path: &Path<'_>, errors: &mut Errors) {
    if nominal.is_some_and(i32::is_negative) {
        let field = path.child("nominalConcurrencyShares");
        errors.invalid(&field, nominal, "must be a non-negative integer");
    }
    if lendable.is_some_and(|percent| !(0..=100).contains(&percent)) {
        let field = path.child("lendablePercent");
        errors.invalid(&field, lendable, "must be between 0 and 100, inclusive");
    }
}

fn validate_limited(limited: &Limited, path: &Path<'_>, errors: &mut Errors) {
    shares(
        limited.nominal_concurrency_shares,
        limited.lendable_percent,
        path,
        errors,
    );
    if let Some(percent @ ..0) = limited.borrowing_limit_percent {
        let detail = "if specified, must be a non-negative integer";
        errors.invalid(&path.child("borrowingLimitPercent"), percent, detail);
    }
    let field = path.child("limitResponse.queuing");
    let response = limited.limit_response.as_ref();
    match (response.map_or("", |it| &it.type_), queuing(limited)) {
        ("Reject", None) => {}
        ("Reject", Some(_)) => errors.forbidden(
            &field,
            "must be nil if limited.limitResponse.type is not Queue",
        ),
        ("Queue", None) => errors.required(
            &field,
            "must not be empty if limited.limitResponse.type is Queue",
        ),
        ("Queue", Some(queuing)) => validate_queuing(queuing, &field, errors),
        (other, _) => errors.not_supported(
            &path.child("limitResponse.type"),
            other,
            &["Queue", "Reject"],
        ),
    }
}

fn validate_queuing(queuing: &Queuing, path: &Path<'_>, errors: &mut Errors) {
    let [length, queues, hand] = [
        queuing.queue_length_limit,
        queuing.queues,
        queuing.hand_size,
    ]
    .map(Option::unwrap_or_default);
    let mut refuse =
        |field, number: i32, detail: &str| errors.invalid(&path.child(field), number, detail);
    for (field, number) in [
        ("queueLengthLimit", length),
        ("queues", queues),
        ("handSize", hand),
    ] {
        if number <= 0 {
            refuse(field, number, "must be positive");
        }
    }
    if queues > MOST_QUEUES {
        refuse(
            "queues",
            queues,
            &format!("must not be greater than {MOST_QUEUES}"),
        );
    }
    if hand > queues.max(0) {
        refuse(
            "handSize",
            hand,
            &format!("should not be greater than queues ({queues})"),
        );
    } else if f64::from(queues).log2() * f64::from(hand) > HASH_BITS {
        let detail = format!(
            "required entropy bits of deckSize {queues} and handSize {hand} should not be greater than {HASH_BITS}"
        );
        refuse("handSize", hand, &detail);
    }
}
