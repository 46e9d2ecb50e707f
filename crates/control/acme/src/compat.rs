//! Released forms that the product does not use.

use crate::Store;
use crate::driver::Driver;
use pontoon_world::World;

/// Gets and renews certificates until it is dropped. That also ends its attempts.
pub async fn run(store: Box<dyn Store>, world: World) {
    let mut driver = Driver::new(store, world);
    loop {
        let (pause, timeout) = driver.step().await;
        tokio::time::sleep(pause).await;
        let _ = tokio::time::timeout(timeout.saturating_sub(pause), driver.changed()).await;
    }
}
