//! The cluster's account at an authority. It is made for the first order and kept in a Secret.

use crate::driver::Context;
use crate::failure::Failure;
use crate::transport::Transport;
use crate::{Authority, secret};
use instant_acme::{Account, NewAccount};
use serde_json::Value;

const KEY: &str = "credentials";

/// The error of an authority that has forgotten an account (RFC 8555, section 6.7).
pub(crate) const UNKNOWN: &str = "urn:ietf:params:acme:error:accountDoesNotExist";

pub(crate) fn secret_of(context: &Context, authority: &Authority) -> Value {
    let name = format!("acme-account-{}", authority.account);
    secret::own(&*context.store, &name, "acme.pontoon/account")
}

pub(crate) async fn open(
    context: &Context,
    authority: &Authority,
    transport: Transport,
) -> Result<Account, Failure> {
    let builder = Account::builder_with_http(Box::new(transport));
    let alone = context.registering.lock().await;
    let mut object = secret_of(context, authority);
    if let Some(credentials) =
        secret::get(&object, KEY).and_then(|json| serde_json::from_str(&json).ok())
    {
        drop(alone);
        return Ok(builder.from_credentials(credentials).await?);
    }
    let contact = authority
        .email
        .as_ref()
        .map(|email| format!("mailto:{email}"));
    let contact = contact.as_deref();
    let new = NewAccount {
        contact: contact.as_slice(),
        terms_of_service_agreed: true,
        only_return_existing: false,
    };
    let directory = authority.directory.to_string();
    let (account, credentials) = builder
        .create(&new, directory, authority.binding.as_ref())
        .await?;
    secret::set(&mut object, KEY, &serde_json::to_string(&credentials)?);
    context.store.put(object).await?;
    Ok(account)
}
