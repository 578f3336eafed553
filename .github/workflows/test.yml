# Lints and tests each change. tidb.yml has live tests. The long ones do not run on GitHub: they need a day.
name: test

on:
  push:
    branches: [main]
  pull_request:
  # release.yml tests a tag with this workflow.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # ./dev needs Debian 12. The version of Rust is `rust-version` of Cargo.toml.
      image: rust:1.100-bookworm
      # --privileged: the tests make user, mount, network and PID namespaces, and mount /proc in them.
      # --init: something must reap the children of the servers that the tests kill.
      options: --privileged --init
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    env:
      XDG_CACHE_HOME: /cache
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: rustup component add clippy rustfmt

      - name: Restore RocksDB, the dependencies and the servers of the tests
        id: cache
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            /cache/tidb-binlog
            /usr/local/cargo/registry
          key: test-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml', 'storage/rocksdb/build', 'testing/testkit/conda/*', 'testing/testkit/kafka/jars', '.github/workflows/test.yml') }}

      - run: ./dev lint
      - run: ./dev test --all

      # Only main saves a cache, because every branch can read that one. A new checkout compiles our own crates again anyway.
      - name: Leave our own crates out of the cache
        id: clean
        if: github.ref == 'refs/heads/main' && steps.cache.outputs.cache-hit != 'true'
        run: cargo clean --locked --workspace --target-dir /cache/tidb-binlog/target
      - if: steps.clean.outcome == 'success'
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            /cache/tidb-binlog
            /usr/local/cargo/registry
          key: ${{ steps.cache.outputs.cache-primary-key }}
