//! The flags for kubelet's credential providers. They have kubelet's names.

use anyhow::Context as _;
use clap::{Arg, ArgMatches};
use pontoon_images::providers::Providers;
use std::path::PathBuf;

const CONFIG: &str = "image-credential-provider-config";
const BIN_DIR: &str = "image-credential-provider-bin-dir";

pub(crate) fn arguments() -> [Arg; 2] {
    [
        Arg::new(CONFIG)
            .long(CONFIG)
            .value_name("PATH")
            .help("A CredentialProviderConfig, or a directory of them: programs that give logins for registries")
            .value_parser(clap::value_parser!(PathBuf))
            .requires(BIN_DIR)
            .env("PONTOON_IMAGE_CREDENTIAL_PROVIDER_CONFIG"),
        Arg::new(BIN_DIR)
            .long(BIN_DIR)
            .value_name("DIR")
            .help("The directory with the programs of the credential providers")
            .value_parser(clap::value_parser!(PathBuf))
            .requires(CONFIG)
            .env("PONTOON_IMAGE_CREDENTIAL_PROVIDER_BIN_DIR"),
    ]
}

/// Makes all runtimes of this process use the providers that the flags name.
pub(crate) fn install(matches: &ArgMatches) -> anyhow::Result<()> {
    let path = |name: &str| matches.get_one::<PathBuf>(name);
    if let Some((config, bin_dir)) = path(CONFIG).zip(path(BIN_DIR)) {
        let providers = Providers::read(config, bin_dir);
        providers.with_context(|| format!("--{CONFIG}"))?.install();
    }
    Ok(())
}
