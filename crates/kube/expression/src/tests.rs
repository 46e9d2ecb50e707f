use serde_json::{Value, json};

use crate::limits::{MAX_DEPTH_LEVELS, MAX_ESTIMATED_COST, MAX_NESTING_LEVELS};
use crate::{AccessCheck, Bindings, Budget, EvalError, Program, Type};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

fn schema() -> Value {
    let text = |format: &str| json!({"type": "string", "format": format});
    let (int, string) = (json!({"type": "integer"}), json!({"type": "string"}));
    let listener = json!({"type": "object", "properties": {"port": int, "hostname": string}});
    json!({"type": "object", "properties": {
        "absent": int, "x-y": int, "namespace": string, "ratio": {"type": "number"},
        "port": {"x-kubernetes-int-or-string": true},
        "since": text("date-time"), "day": text("date"), "wait": text("duration"),
        "blob": text("byte"),
        "labels": {"type": "object", "additionalProperties": string},
        "tags": {"type": "array", "items": string, "x-kubernetes-list-type": "set"},
        "listeners": {"type": "array", "items": listener, "maxItems": 64},
    }})
}

fn test(source: &str) -> Outcome<bool> {
    let object = json!({
        "x-y": 1, "namespace": "shop", "ratio": 2, "port": "http", "blob": "aGk=",
        "since": "2024-01-01T02:00:00+02:00", "day": "2024-01-02", "wait": "1h30m",
        "labels": {"team": "a"}, "tags": ["a", "b"],
        "listeners": (0..64).map(|n| json!({"port": 80, "hostname": format!("h{n}")}))
            .collect::<Value>(),
    });
    let (schema, program) = (schema(), Program::compile(source)?);
    program.check(&[("self", Type::of(&schema))])?;
    Ok(program.test(
        &Bindings::new().typed("self", &object, &schema),
        &mut Budget::default(),
    )?)
}

fn cases() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../testdata/expressions.txt").lines();
    lines.filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[test]
fn expressions_have_the_values_and_errors_of_the_table() {
    let wrong = cases().filter_map(|line| {
        let (source, error) = line.split_once(" => ").unwrap_or((line, ""));
        match test(source) {
            Ok(true) if error.is_empty() => None,
            Err(found) if !error.is_empty() && found.to_string().contains(error) => None,
            other => Some(format!("{line}: {other:?}")),
        }
    });
    assert_eq!(wrong.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn an_expression_that_is_cut_off_compiles_or_says_where_it_fails() {
    for line in cases() {
        for (end, _) in line.char_indices() {
            if let Err(error) = Program::compile(&line[..end]) {
                assert!(error.to_string().starts_with("line 1, column"), "{error}");
            }
        }
    }
}

#[test]
fn depth_is_limited_and_the_deepest_expressions_fit_half_a_stack() -> Outcome {
    let nested = |open: &str, close: &str, n| format!("{}true{}", open.repeat(n), close.repeat(n));
    let half = std::thread::Builder::new().stack_size(1 << 20);
    let thread = half.spawn(move || {
        for source in [
            nested("[1].all(x, true && ", ")", MAX_NESTING_LEVELS - 1),
            format!("[1]{} == [1]", ".map(x, x)".repeat(MAX_DEPTH_LEVELS - 3)),
            format!("{}0 == 20000", "1 + ".repeat(20_000)),
        ] {
            assert!(test(&source).expect("within the limits"));
        }
        for source in [
            nested("(", ")", 40_000),
            nested("", ".a", 40_000),
            nested("(", &format!("{})", ".a".repeat(99)), 40),
            format!("[1]{} == []", ".map(x, [[[[x]]]])".repeat(50)),
        ] {
            assert!(
                test(&source)
                    .expect_err("too deep")
                    .to_string()
                    .contains("too deeply")
            );
        }
    })?;
    thread.join().map_err(|_| "a case failed".into())
}

#[test]
fn evaluations_share_a_budget() -> Outcome {
    let program = Program::compile("lists.range(100).all(x, true)")?;
    let mut budget = Budget::new(500);
    assert_eq!(program.test(&Bindings::new(), &mut budget), Ok(true));
    assert_eq!(
        program.test(&Bindings::new(), &mut budget),
        Err(EvalError::TooCostly)
    );
    assert!(budget.is_spent());
    Ok(())
}

#[test]
fn nested_loops_are_estimated_too_costly_unless_the_list_has_a_limit() -> Outcome {
    let schema = schema();
    for (list, too_costly) in [("self.tags", true), ("self.listeners", false)] {
        let program = Program::compile(&format!("{list}.all(x, {list}.all(y, x == y))"))?;
        let cost = program.check(&[("self", Type::of(&schema))])?.cost;
        assert_eq!(cost > MAX_ESTIMATED_COST, too_costly, "{list}: {cost}");
        assert!(program.uses("self") && !program.uses("oldSelf"));
    }
    Ok(())
}

#[test]
fn policies_build_objects_from_variables_and_the_authorizer() -> Outcome {
    let authorize = |check: &AccessCheck| match (&*check.verb, &*check.resource) {
        ("get", "pods") => Ok(()),
        _ => Err("no rule".to_owned()),
    };
    let request = AccessCheck {
        resource: "pods".to_owned(),
        ..AccessCheck::default()
    };
    let may = Program::compile("authorizer.requestResource.check('get').allowed()")?;
    let (broken, budget) = (Program::compile("1 / 0")?, &mut Budget::default());
    let bindings = Bindings::new()
        .authorizer(&authorize, request)
        .variables([("broken", &broken), ("may", &may)], budget);
    let object = Program::compile(
        "Object{spec: Object.spec{may: variables.may, why: authorizer.path('/').check('get').reason()}}",
    )?;
    assert_eq!(
        object.evaluate(&bindings, budget)?,
        json!({"spec": {"may": true, "why": "no rule"}})
    );
    assert!(
        Program::compile("variables.broken")?
            .evaluate(&bindings, budget)
            .is_err()
    );
    Ok(())
}
