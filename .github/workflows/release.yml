# For a tag such as v0.5.0: tests the commit, builds and tests the packages, and attaches them to a draft release. A person publishes it.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Check that the tag names the version
        run: packaging/version "$GITHUB_REF_NAME"

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  # This job has no cache, so that the packages are built from the sources alone.
  package:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # test.yml explains these settings.
    container:
      image: rust:1.100-bookworm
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
      # The executable contains glibc and OpenSSL, and the image may be older than their last security update.
      - run: DEBIAN_FRONTEND=noninteractive apt-get upgrade -y -qq
      - run: ./dev package --test
      - name: Check that -V shows this commit
        shell: bash
        run: |
          commit=$(git rev-parse HEAD)
          /cache/tidb-binlog/target/release/pump -V | grep -Fx "Git Commit Hash: $commit"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: packages
          path: /cache/tidb-binlog/target/packages
          if-no-files-found: error
          compression-level: 0

  # Only this job may write, and it runs no code of the repository or of its dependencies.
  draft:
    needs: [test, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
      - run: sha256sum --check --strict SHA256SUMS
      - name: Make a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          files="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME"
          notes="[What has changed]($files/CHANGELOG.md). [How to check and install the packages]($files/docs/start/install.md)."
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "${GITHUB_REF_NAME#v}" --notes "$notes" ./*
