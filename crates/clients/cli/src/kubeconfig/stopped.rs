//! Whether the cluster of `pontoon dev` is stopped. In doubt it is not: a command that was meant
//! for it must not go to another cluster.

use crate::limits::DEV_ANSWER;
use pontoon_identity::{Kubeconfig, tls};
use rustls::{CertificateError, ClientConnection, pki_types::ServerName};
use std::{
    fs::{File, TryLockError},
    io,
    net::{SocketAddr, TcpStream},
    path::Path,
};

pub(super) fn is_stopped(kubeconfig: &Path) -> bool {
    // `dev` holds its lock also while it starts. `server` may use the same directory without it.
    let is_locked = File::open(kubeconfig.with_file_name("dev.lock"))
        .is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)));
    !is_locked && is_absent(kubeconfig) == Some(true)
}

/// Whether its address is vacant, or belongs to another cluster.
fn is_absent(kubeconfig: &Path) -> Option<bool> {
    let read = Kubeconfig::read(kubeconfig, None).ok();
    let read = read.filter(|read| read.others.is_empty())?;
    let address: SocketAddr = read.server.strip_prefix("https://")?.parse().ok()?;
    let mut stream = match TcpStream::connect_timeout(&address, DEV_ANSWER) {
        Ok(stream) => stream,
        Err(error) => return Some(error.kind() == io::ErrorKind::ConnectionRefused),
    };
    stream.set_read_timeout(Some(DEV_ANSWER)).ok()?;
    let config = read.client_config(tls::GRPC_PROTOCOLS).ok()?;
    let mut client = ClientConnection::new(config, ServerName::from(address.ip())).ok()?;
    let error = client.complete_io(&mut stream).err()?;
    Some(matches!(
        error.get_ref()?.downcast_ref::<rustls::Error>()?,
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature
        )
    ))
}
