//! Generates Rust code from `proto/`.

fn main() -> std::io::Result<()> {
    println!("cargo:rerun-if-changed=proto");
    let mut config = prost_build::Config::new();
    // Use `Bytes`, so that a payload is a slice of the received buffer and not a copy.
    config.bytes(["."]);
    config.btree_map(["."]);
    tonic_prost_build::configure()
        .build_transport(true)
        .codec_path("crate::SizedCodec")
        .compile_with_config(
            config,
            &[
                "proto/binlog.proto",
                "proto/pump.proto",
                "proto/cistern.proto",
                "proto/pb_binlog.proto",
                "proto/store.proto",
                "proto/tables.proto",
                "proto/saved.proto",
                "proto/pdpb.proto",
                "proto/tikvpb.proto",
                "proto/cdcpb.proto",
            ],
            &["proto"],
        )
}
