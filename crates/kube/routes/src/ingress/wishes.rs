//! The host names that an Ingress asks for.

use super::annotations::Settings;
use super::hosts::www_twin;
use super::spec::{Classes, Ingress, Spec};
use crate::object::{Kind, Name};
use crate::store::Reader;
use crate::tenancy::{Author, Wishes};
use serde::Deserialize as _;
use serde_json::Value;

pub(crate) fn of_all(reader: &mut Reader<'_>, wishes: &mut Wishes) {
    let classes = Classes::read(reader);
    for ingress in reader.all::<Spec>(Kind::Ingress) {
        of(&classes, &ingress, wishes);
    }
}

pub(crate) fn of_value(reader: &mut Reader<'_>, object: &Value, wishes: &mut Wishes) {
    if let Ok(ingress) = Ingress::deserialize(object) {
        of(&Classes::read(reader), &ingress, wishes);
    }
}

fn of(classes: &Classes, ingress: &Ingress, wishes: &mut Wishes) {
    let (spec, settings) = (&ingress.spec, Settings::of(&ingress.metadata));
    let by = Author::of(&Name::of(Kind::Ingress, &ingress.metadata));
    let mut asker = wishes.asker(&by.name, &ingress.metadata);
    let is_served = classes.serve(ingress);
    let ruled = spec.rules.iter().map(|rule| &*rule.host);
    let hosts = ruled
        .chain(spec.rules.is_empty().then_some(""))
        .chain(settings.aliases.iter().map(String::as_str));
    for host in hosts.filter(|host| is_served || !host.is_empty()) {
        asker.serve(&by, host, 80);
        asker.serve(&by, host, 443);
        if let Some(twin) = www_twin(host).filter(|_| settings.www) {
            asker.serve(&by, &twin, 80);
        }
    }
    for host in spec.tls.iter().flat_map(|tls| &tls.hosts) {
        asker.secure(&by, host);
    }
}
