//! The messages and services as `proto/` has them. They may gain fields and methods.

/// On the response of `PeerRecovery.Condition`: the server's time in Unix seconds. Older servers omit it.
pub const CLOCK_METADATA: &str = "pontoon-clock";

/// On the response of `Cluster.Status`: what all objects cost, in bytes. Older servers omit it. A field
/// would change the type that the released `Client::status` returns.
pub const STORE_USED_METADATA: &str = "pontoon-store-used-bytes";

/// Beside it: the store's quota. `u64::MAX` stands for none.
pub const STORE_QUOTA_METADATA: &str = "pontoon-store-quota-bytes";

/// The field selector of a gRPC list that may leave out healthy replicas of pods that it has.
/// An older server refuses it with 400.
pub const POD_SAMPLE: &str = "pontoon.sample=true";

/// The field selector of a gRPC list without the values of `data`. It needs the same right as the
/// whole list. An older server refuses it with 400.
pub const WITHOUT_VALUES: &str = "pontoon.keys=true";

/// A generated item hides the released one of the same name.
macro_rules! package {
    ($name:ident) => {
        pub mod $name {
            pub mod v1 {
                pub use crate::$name::v1::*;
                include!(concat!(
                    env!("OUT_DIR"),
                    "/internal/",
                    stringify!($name),
                    ".v1.rs"
                ));
            }
        }
    };
}

package!(pontoon);
package!(node);
package!(raft);

/// What this program declares, as an agent and as a server.
pub const CAPABILITIES: node::v1::Capabilities = node::v1::Capabilities {
    tunnel_ends: true,
    typed_tunnels: true,
    shared_pod_routes: true,
    route_steps: true,
    rehearsals: true,
};
