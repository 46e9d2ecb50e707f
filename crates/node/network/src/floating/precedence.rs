//! Which machine gives way when two claim a floating address.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// What a node does when another machine has a floating address that it claims.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Precedence {
    /// It takes only a free address. Of two holders, one gives way.
    #[default]
    Equal,
    /// As `Equal`, but a server has named it as the successor, so it prepares for the address.
    Incoming,
    /// A server names it as the only holder. It has the other machine give way, and then takes the address.
    Appointed,
    /// It keeps the address until it hears of another machine. It neither takes nor announces it.
    Outgoing,
}

/// An address that is not listed has [`Precedence::Equal`].
pub type Precedences = BTreeMap<IpAddr, Precedence>;
