name: toolchains
description: Installs the toolchains that tools/setup.sh checks for, in a Debian container that has Python.

runs:
  using: composite
  steps:
    # The checkout belongs to another user, and `go build` and `make dist` call git.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - uses: actions/setup-node@v5
      with:
        node-version: 26
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - uses: mamba-org/setup-micromamba@v2
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: 3.10.3
    # With --sysroot, this GCC finds Debian's headers and libraries. Its programs need its own libstdc++.
    - name: Install GCC and CMake
      run: |
        micromamba create --yes --prefix /opt/cpp --override-channels --channel conda-forge gxx=16 cmake=4.4
        for name in gcc g++ cc c++; do
          printf '#!/bin/sh\nexec /opt/cpp/bin/%s --sysroot=/ "$@"\n' $name >/usr/local/bin/$name
          chmod +x /usr/local/bin/$name
        done
        ln -s /opt/cpp/bin/cmake /opt/cpp/bin/ctest /usr/local/bin/
        mkdir /opt/cpp/runtime
        ln -s /opt/cpp/lib/lib{stdc++,gcc_s,asan,tsan,ubsan}.so.* /opt/cpp/runtime/
        echo /opt/cpp/runtime >/etc/ld.so.conf.d/00-gcc.conf
        ldconfig
      shell: bash
