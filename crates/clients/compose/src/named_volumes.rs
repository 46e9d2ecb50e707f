//! In Docker, a volume's name means the same data for all projects. A PVC belongs to one namespace, so
//! a project must not get a second, empty one for a name that another project has.

use crate::node::{Place, Result};
use crate::object::Metadata;
use crate::units::label;
use crate::{Manifests, Model, PROJECT_LABEL};
use serde_json::Value;

/// On a PVC: the name that Docker gives its volume.
pub(crate) const VOLUME_NAME: &str = "compose.pontoon/volume";

#[derive(Debug)]
pub(crate) struct NamedVolume {
    /// As Docker spells it.
    pub name: String,
    pub at: Place,
    pub is_external: bool,
}

impl NamedVolume {
    /// A PVC of release 0.3.0 does not tell whether its name is a key or a `name`.
    fn is_in(&self, claim: &Metadata<'_>, project: &str) -> bool {
        let name = label(&self.name);
        claim.annotations.get(VOLUME_NAME).map_or_else(
            || claim.name == name || label(&format!("{project}_{}", claim.name)) == name,
            |it| it == self.name,
        )
    }
}

impl Manifests {
    /// Whether [`Self::fit_named_volumes`] has anything to compare.
    #[doc(hidden)]
    #[must_use]
    pub fn has_new_named_volumes(&self) -> bool {
        !self.named_volumes.is_empty()
    }

    /// Compares the volumes with a name with the PVCs of all namespaces. The same project in another
    /// namespace is another installation, with volumes of its own.
    ///
    /// # Errors
    /// When another project has one of them.
    #[doc(hidden)]
    pub fn fit_named_volumes(
        &self,
        model: &Model,
        namespace: &str,
        claims: &[Value],
    ) -> Result<()> {
        let claims = Vec::from_iter(claims.iter().map(Metadata::of));
        for (own, volume) in &self.named_volumes {
            if claims
                .iter()
                .any(|it| (it.namespace, it.name) == (namespace, own))
            {
                continue;
            }
            for claim in &claims {
                let project = claim.labels.get(PROJECT_LABEL);
                let Some(project) =
                    project.filter(|it| *it != model.name && volume.is_in(claim, it))
                else {
                    continue;
                };
                let (name, pvc, there) = (&volume.name, claim.name, claim.namespace);
                let lack = if volume.is_external {
                    "would not find it"
                } else {
                    "would get an empty one"
                };
                return Err(volume.at.says(format!(
                    "the volume {name} is the PVC {pvc} of the project {project} in the namespace {there}, and this project {lack}.\n\
                     If this is that project under a new name, add `name: {project}` to the file. To share the volume, \
                     use -n {there} and give it {{external: true, name: {pvc}}}. For a new volume, choose another name"
                )));
            }
        }
        Ok(())
    }
}
