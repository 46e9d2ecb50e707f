//! Measures the files of a pod. That takes as long as they are many.

use super::Driver;
use pontoon_lifecycle::eviction::storage::Written;
use pontoon_volumes::internal::measure;

impl Driver {
    pub(crate) async fn written(&self) -> Written {
        let mut containers = Vec::new();
        for (name, attempt) in self.view.attempts() {
            containers.push((name, self.view.runtime.writable_layer(&attempt.id).await));
        }
        let (pod, volumes, logs) = (
            self.snapshot().pod,
            self.volumes.directory(),
            self.view.logs.clone(),
        );
        let walk = move || {
            let mut written = Written::default();
            for volume in pontoon_lifecycle::internal::volumes(&pod) {
                let list = match volume.empty_dir.as_ref().map(|it| it.medium.as_deref()) {
                    None => continue,
                    Some(None | Some("")) => &mut written.volumes,
                    Some(_) => &mut written.in_memory,
                };
                list.insert(volume.name.clone(), measure(&volumes.join(&volume.name)));
            }
            for (name, layer) in containers {
                written
                    .logs
                    .insert(name.clone(), measure(&logs.join(&name)));
                written
                    .layers
                    .extend(layer.map(|layer| (name, measure(&layer))));
            }
            written
        };
        // After a panic the next look decides.
        let written = tokio::task::spawn_blocking(walk).await.unwrap_or_default();
        self.view.kept.lock().written = Some((self.node.host.monotonic(), written.clone()));
        written
    }
}
