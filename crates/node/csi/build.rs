//! Generates the messages. `call.rs` sends them.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    tonic_prost_build::configure()
        .build_server(false)
        .build_client(false)
        .btree_map(".")
        .compile_fds(protox::compile(
            ["csi.proto", "registration.proto"],
            ["proto"],
        )?)?;
    Ok(())
}
