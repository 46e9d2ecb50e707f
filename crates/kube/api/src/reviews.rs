//! The kinds whose objects are questions. Each is answered, and nothing is stored. To add one, add
//! its descriptor and its type to the list here, and its answer to the API server's `rest/reviews.rs`.

use crate::kind::{Descriptor, Scope, Verb};
use crate::schema::Definitions;
use k8s_openapi::api::authentication::v1::{SelfSubjectReview, TokenReview};
use k8s_openapi::api::authorization::v1::{
    LocalSubjectAccessReview, SelfSubjectAccessReview, SelfSubjectRulesReview, SubjectAccessReview,
};

/// One such kind.
#[derive(Debug)]
pub struct Review {
    /// Names and shape.
    pub descriptor: Descriptor,
    define: fn(&mut Definitions) -> String,
}

const fn authentication(
    kind: &'static str,
    plural: &'static str,
    singular: &'static str,
) -> Descriptor {
    Descriptor {
        group: "authentication.k8s.io",
        version: "v1",
        kind,
        plural,
        singular,
        short_names: &[],
        categories: &[],
        scope: Scope::Cluster,
        verbs: &[Verb::Create],
        subresources: &[],
        columns: &[],
    }
}

const fn authorization(
    kind: &'static str,
    plural: &'static str,
    singular: &'static str,
) -> Descriptor {
    Descriptor {
        group: "authorization.k8s.io",
        ..authentication(kind, plural, singular)
    }
}

static ALL: [Review; 6] = [
    Review {
        descriptor: authentication(
            "SelfSubjectReview",
            "selfsubjectreviews",
            "selfsubjectreview",
        ),
        define: Definitions::add::<SelfSubjectReview>,
    },
    Review {
        descriptor: authentication("TokenReview", "tokenreviews", "tokenreview"),
        define: Definitions::add::<TokenReview>,
    },
    Review {
        descriptor: Descriptor {
            scope: Scope::Namespaced,
            ..authorization(
                "LocalSubjectAccessReview",
                "localsubjectaccessreviews",
                "localsubjectaccessreview",
            )
        },
        define: Definitions::add::<LocalSubjectAccessReview>,
    },
    Review {
        descriptor: authorization(
            "SelfSubjectAccessReview",
            "selfsubjectaccessreviews",
            "selfsubjectaccessreview",
        ),
        define: Definitions::add::<SelfSubjectAccessReview>,
    },
    Review {
        descriptor: authorization(
            "SelfSubjectRulesReview",
            "selfsubjectrulesreviews",
            "selfsubjectrulesreview",
        ),
        define: Definitions::add::<SelfSubjectRulesReview>,
    },
    Review {
        descriptor: authorization(
            "SubjectAccessReview",
            "subjectaccessreviews",
            "subjectaccessreview",
        ),
        define: Definitions::add::<SubjectAccessReview>,
    },
];

impl Review {
    /// Adds the schema of its objects. Gives its name.
    pub fn define(&self, definitions: &mut Definitions) -> String {
        let name = (self.define)(definitions);
        let Descriptor {
            group,
            version,
            kind,
            ..
        } = self.descriptor;
        definitions.of_kind(&name, group, version, kind);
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
    let descriptors = all().iter().map(|review| &review.descriptor);
    descriptors
        .into_iter()
        .find(|found| found.group == group && found.version == version && found.plural == plural)
}
