# Runs a short set of the live tests with released versions of TiDB, PD and TiKV.
name: tidb

on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  live:
    strategy:
      fail-fast: false
      matrix:
        version: [v6.5.12, v7.5.7, v8.5.3]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # test.yml explains these settings.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    env:
      XDG_CACHE_HOME: /cache
      CARGO_INCREMENTAL: "0"
      VERSION: ${{ matrix.version }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare

      # https://docs.pingcap.com/tidb/stable/tiup-overview/ and https://docs.pingcap.com/tidb/stable/tiup-command-install/
      - name: Install the servers with TiUP
        shell: bash
        run: |
          curl --proto '=https' --tlsv1.2 -sSf https://tiup-mirrors.pingcap.com/install.sh | sh
          "$HOME/.tiup/bin/tiup" install {pd,tikv,tidb,dumpling,br}:"$VERSION"
          mkdir /cluster
          find "$HOME"/.tiup/components/*/"$VERSION" -type f -executable -exec ln -s {} /cluster \;

      - run: ./dev test --cluster /cluster --short

      - if: always()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: results-${{ matrix.version }}
          path: /cache/tidb-binlog/target/results/*.tsv
          if-no-files-found: error
