//! DeviceClass: the selectors and the configuration that all requests for it share.

use super::rules::{self, ENTRIES};
use crate::kind::{Behaviour, Descriptor};
use crate::kinds::checks::Checks as _;
use crate::kinds::pod::resources::is_extended;
use crate::kinds::typed::Definition;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::resource::v1::DeviceClass;

pub(in crate::kinds) struct Classes;

impl Definition for Classes {
    type Object = DeviceClass;

    const DESCRIPTOR: &'static Descriptor = &Descriptor::of::<DeviceClass>("deviceclass");
    const BEHAVIOUR: Behaviour = super::BEHAVIOUR;
    const GENERATION: bool = true;

    fn spec_changed(new: &DeviceClass, old: &DeviceClass) -> bool {
        new.spec != old.spec
    }

    fn validate(DeviceClass { spec, .. }: &DeviceClass, errors: &mut Errors) {
        let path = Path::new("spec");
        rules::selectors(spec.selectors.as_deref(), &path, errors);
        let (all, field) = (spec.config.as_deref(), path.child("config"));
        rules::list(all, ENTRIES, &field, errors, |it, path, errors| {
            rules::opaque(it.opaque.as_ref(), path, errors);
        });
        if let Some(name) = &spec.extended_resource_name
            && !(is_extended(name)
                && format::qualified_name(&format!("requests.{name}")).is_empty())
        {
            let detail = "must name an extended resource, such as example.com/gpu";
            errors.invalid(&path.child("extendedResourceName"), name, detail);
        }
    }

    fn warnings(class: &DeviceClass) -> Vec<String> {
        let warning = |name| {
            format!(
                "spec.extendedResourceName has no effect: pods that request {name} wait for a \
                 device plugin; give them a ResourceClaimTemplate instead"
            )
        };
        class
            .spec
            .extended_resource_name
            .iter()
            .map(warning)
            .collect()
    }
}
