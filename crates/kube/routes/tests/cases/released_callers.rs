//! Calls as programs for 0.1.0 and 0.2.0 write them. The two releases have different kinds.

use crate::objects::Objects;
use pontoon_routes::{Compiled, Kind, Report, Stated, object};
use serde_json::json;

#[test]
fn the_kinds_of_both_releases_give_the_same_answers() {
    let mut objects = Objects::default();
    let class = json!({"controllerName": pontoon_routes::CONTROLLER});
    objects.write("GatewayClass", "ours", class);
    let compiled = Compiled::of(&objects, None);
    assert!(compiled.depends_on(Kind::GatewayClass, "", "ours", |_| false));
    assert!(compiled.depends_on(object::Kind::GatewayClass, "", "ours", |_| false));
    assert!(!compiled.depends_on(Kind::Secret, "shop", "unused", |_| false));

    type Next = fn(&Stated, Kind, Option<&Report>, &[String], &str) -> Stated;
    let next: Next = Stated::next;
    let (name, report) = compiled.reports.first_key_value().unwrap();
    let (empty, now) = (Stated::default(), "2026-01-01T00:00:00Z");
    let stated = empty.next(object::Kind::GatewayClass, Some(report), &[], now);
    assert_ne!(stated, empty);
    assert_eq!(empty.next(name.kind, Some(report), &[], now), stated);
    assert_eq!(next(&empty, name.kind, Some(report), &[], now), stated);
}
