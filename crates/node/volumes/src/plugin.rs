//! Kubelet's names for the kinds of volumes, as metrics have them.

use crate::claims;
use k8s_openapi::api::core::v1::{Pod, Volume};
use pontoon_lifecycle::internal::References;
use pontoon_types::volume::{self, local};

pub(crate) const CSI: &str = "kubernetes.io/csi";
pub(crate) const NFS: &str = "kubernetes.io/nfs";
const HOST_PATH: &str = "kubernetes.io/host-path";

/// The plugin of a volume, or of what its claim is bound to. `n/a` if there is none.
pub(crate) fn of(pod: &Pod, references: &References, source: &Volume) -> &'static str {
    let first =
        |plugins: &[(&'static str, bool)]| plugins.iter().find(|it| it.1).map_or("n/a", |it| it.0);
    if let Some(claim) = volume::claim_name(pod, source)
        && let Ok((_, bound)) = claims::bound(pod, references, source, &claim)
        && let Some(spec) = &bound.spec
    {
        let is_local = local::is_local(bound) || spec.local.is_some();
        return first(&[
            ("kubernetes.io/local-volume", is_local),
            (CSI, spec.csi.is_some()),
            (NFS, spec.nfs.is_some()),
            (HOST_PATH, spec.host_path.is_some()),
        ]);
    }
    first(&[
        (CSI, source.csi.is_some()),
        (NFS, source.nfs.is_some()),
        (HOST_PATH, source.host_path.is_some()),
        ("kubernetes.io/empty-dir", source.empty_dir.is_some()),
        ("kubernetes.io/configmap", source.config_map.is_some()),
        ("kubernetes.io/secret", source.secret.is_some()),
        ("kubernetes.io/projected", source.projected.is_some()),
        ("kubernetes.io/downward-api", source.downward_api.is_some()),
        ("kubernetes.io/image", source.image.is_some()),
    ])
}
