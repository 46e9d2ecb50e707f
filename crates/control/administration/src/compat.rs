//! Released forms that the product does not use.

use crate::{Registrar, RegistrarError};
use jiff::Timestamp;
use pontoon_identity::Authorities;

impl Registrar {
    /// The authorities with which the server started, and the time to judge them by.
    ///
    /// # Errors
    /// [`RegistrarError::Refused`] where there are none.
    pub fn known_authorities(&self) -> Result<(&Authorities, Timestamp), RegistrarError> {
        Ok((&**self.first_authorities()?, self.world.now()))
    }
}
