name: Prepare the container
description: Makes the container of a job ready for ./dev, which installs the rest by itself.

runs:
  using: composite
  steps:
    # A runner promises only 14 GB. The job mounts these tools of the runner, which it does not need.
    - name: Make room on the disk
      shell: bash
      run: find /unused -mindepth 2 -delete

    # The checkout belongs to the runner's user. Git would refuse it, and -V would show no commit.
    - name: Let git read the checkout
      shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"

    # actions/cache finds an entry only if restoring and saving use the same compression. It prefers zstd, which ./dev would install in
    # between.
    - name: Install zstd
      shell: bash
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends zstd

    # The image has the GCC 12 and Python 3.11 of Debian 12.
    - name: Install GCC and Python
      shell: bash
      run: |
        curl --fail --silent --show-error --location https://github.com/conda-forge/miniforge/releases/latest/download/Miniforge3-Linux-x86_64.sh --output /tmp/miniforge.sh
        bash /tmp/miniforge.sh -b -p /opt/miniforge
        /opt/miniforge/bin/conda create --yes --prefix /opt/toolchain gxx=16 "python=$(<.python-version)" pip
        for compiler in cc gcc c++ g++; do
          printf '#!/bin/sh\nexec /opt/toolchain/bin/%s --sysroot=/ "$@"\n' "$compiler" >"/usr/local/bin/$compiler"
          chmod +x "/usr/local/bin/$compiler"
        done
        ln -s /opt/toolchain/bin/{python3,pip3} /usr/local/bin/
