#!/bin/sh
# Runs tests/integration/setup/test_python_builds.py on Python builds from conda-forge. These are compiled against
# an old C library, so their standard library lacks names that Debian's Python has.
#
#   smoke_conda.sh VERSION...    a version is a number such as 3.15, or "newest"
#
# The environments stay in build/conda/. Delete that directory to pick up newer releases.
set -eu

if ! command -v micromamba >/dev/null; then
    echo "smoke-conda: micromamba is not on the PATH; install it and run make again" >&2
    exit 1
fi

smoke() {
    prefix=$PWD/build/conda/$1
    package=python=$1
    [ "$1" != newest ] || package=python
    if [ ! -x "$prefix/bin/python" ]; then
        micromamba create --quiet --yes --prefix "$prefix" \
            --override-channels --channel conda-forge "$package" pip || return 1
    fi
    "$prefix/bin/python" -VV
    "$prefix/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile \
        --root-user-action=ignore --editable '.[all]' --group test &&
        "$prefix/bin/python" -m pytest -q tests/integration/setup/test_python_builds.py
}

failed=
for version in "$@"; do
    smoke "$version" || failed="$failed $version"
done
if [ -n "$failed" ]; then
    echo "smoke-conda: failed on Python$failed; see the output above" >&2
    exit 1
fi
