//! The kinds whose objects are questions. Each is answered, and nothing is stored. To add one, add
//! its type to the list here, and its answer to the API server's `rest/reviews.rs`.

use crate::kind::{Descriptor, ScopeMarker, Verb};
use crate::schema::Definitions;
use k8s_openapi::api::authentication::v1::{SelfSubjectReview, TokenReview};
use k8s_openapi::api::authorization::v1::{
    LocalSubjectAccessReview, SelfSubjectAccessReview, SelfSubjectRulesReview, SubjectAccessReview,
};
use k8s_openapi::{Resource, schemars::JsonSchema};

/// One such kind.
#[derive(Debug)]
pub struct Review {
    /// Names and shape.
    pub descriptor: Descriptor,
    define: fn(&mut Definitions) -> String,
}

static ALL: [Review; 6] = [
    Review::of::<SelfSubjectReview>("selfsubjectreview"),
    Review::of::<TokenReview>("tokenreview"),
    Review::of::<LocalSubjectAccessReview>("localsubjectaccessreview"),
    Review::of::<SelfSubjectAccessReview>("selfsubjectaccessreview"),
    Review::of::<SelfSubjectRulesReview>("selfsubjectrulesreview"),
    Review::of::<SubjectAccessReview>("subjectaccessreview"),
];

impl Review {
    const fn of<K: Resource<Scope: ScopeMarker> + JsonSchema>(singular: &'static str) -> Self {
        Self {
            descriptor: Descriptor {
                verbs: &[Verb::Create],
                columns: &[],
                ..Descriptor::of::<K>(singular)
            },
            define: Definitions::add::<K>,
        }
    }

    /// Adds the schema of its objects. Gives its name.
    pub fn define(&self, definitions: &mut Definitions) -> String {
        let name = (self.define)(definitions);
        let names = &self.descriptor;
        definitions.of_kind(&name, names.group, names.version, names.kind);
        name
    }
}

/// Every such kind, in discovery order.
#[must_use]
pub fn all() -> &'static [Review] {
    &ALL
}

/// By group, version and plural, as URLs name it.
#[must_use]
pub fn by_plural(group: &str, version: &str, plural: &str) -> Option<&'static Descriptor> {
    let mut descriptors = all().iter().map(|review| &review.descriptor);
    descriptors
        .find(|found| found.group == group && found.version == version && found.plural == plural)
}
