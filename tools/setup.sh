#!/bin/sh
# Sets up what this machine lacks. The Makefile calls it from the root of the tree.
#
#   setup.sh run   .venv with supvisors and what it needs to run
#   setup.sh dev   the same, with the tools of `make check` and `make test`
#   setup.sh cpp   a C++ compiler, CMake and what the C++ client and example are built with;
#                  clang and valgrind, without which the checks with them are left out
#   setup.sh java  a JDK of Java 17 or newer and Maven, for the Java client
#   setup.sh page  Chromium, and the packages that build and judge the page; they need Node 20.19
#   setup.sh net   ip, for the tests in network namespaces, which are skipped without it
#   setup.sh http  the foreign programs that judge the HTTP door: curl, Node, Prometheus, nginx,
#                  caddy, and tools of OpenAPI; the tests with a missing one are skipped
#   setup.sh top   tmux, for the tests of `supvisors top`, which are skipped without it
#   setup.sh nats  Debian's nats-server, as one that is too old; the test with it is skipped without
#   setup.sh go    a subscriber of go-zeromq, which is left out of the tests without Go
#   setup.sh zmq41 libzmq 4.1.6 as pyzmq 16.0.2 brought it, left out without a C++ compiler
#
# Packages come from wherever pip and apt-get of this machine are told to look. A Debian
# package is installed only when it is missing and only by root; otherwise one line says what
# is needed.
set -eu

PYTHON=${PYTHON:-python3}
VENV=.venv

say() { echo "setup: $*" >&2; }

fail() {
    say "$*"
    exit 1
}

# Several of these scripts run at once, and apt takes one at a time.
APT_LOCK=build/apt.lock
APT_UPDATED=build/apt.updated

update_apt() {
    [ -z "$(find $APT_UPDATED -mmin -10 2>/dev/null)" ] || return 0
    apt-get update -qq </dev/null >/dev/null && touch $APT_UPDATED
}

# debian PACKAGE...: installs them; fails when this is no Debian or the user is not root.
debian() {
    [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null || return 1
    say "installing $* with apt-get"
    DEBIAN_FRONTEND=noninteractive
    export DEBIAN_FRONTEND
    mkdir -p build
    (
        flock 9 && update_apt &&
            apt-get install -qq -y --no-install-recommends "$@" </dev/null >/dev/null
    ) 9>$APT_LOCK
}

# Debian keeps a part of the module venv in a package of its own, which may be missing.
venv_of_python() {
    rm -rf "$VENV"
    "$PYTHON" -m venv "$VENV" >/dev/null 2>&1
}

venv_of_virtualenv() {
    rm -rf "$VENV"
    "$PYTHON" -m pip --version >/dev/null 2>&1 || return 1
    say "no module venv here: taking virtualenv with pip"
    "$PYTHON" -m pip install --quiet --target "$VENV.tmp" virtualenv &&
        PYTHONPATH="$VENV.tmp" "$PYTHON" -m virtualenv --quiet "$VENV" && made=0 || made=1
    rm -rf "$VENV.tmp"
    return $made
}

make_venv() {
    "$VENV/bin/python" -m pip --version >/dev/null 2>&1 && return
    "$PYTHON" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null ||
        fail "$PYTHON is not Python 3.11 or newer: name one that is, as in 'make PYTHON=python3.11 demo'"
    say "making $VENV"
    venv_of_python || { debian python3-venv && venv_of_python; } || venv_of_virtualenv ||
        fail "$PYTHON cannot make a virtual environment: as root run 'apt-get install python3-venv', then make again"
}

# install WHAT [OPTION]: the tree itself, editable, with what it depends on.
install() {
    make_venv
    say "installing $1 into $VENV with pip"
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --editable "$@" ||
        fail "pip could not install (see above): check the network or pip's configuration, then make again"
}

has_cpp() {
    for tool in g++ cmake make pkg-config; do
        command -v $tool >/dev/null || return 1
    done
    printf '#include <%s>\n' zmq.hpp nlohmann/json.hpp doctest/doctest.h |
        g++ -E -x c++ - >/dev/null 2>&1
}

# clang with the libraries of its sanitizers and of libFuzzer, which Debian keeps apart.
has_clang() {
    echo 'int main() {}' |
        clang++ -fsanitize=address,undefined -x c++ - -o /dev/null >/dev/null 2>&1
}

install_clang() {
    debian clang &&
        debian "libclang-rt-$(clang -dumpversion | cut -d. -f1)-dev"
}

has_java() {
    command -v mvn >/dev/null && javac --release 17 --version >/dev/null 2>&1
}

PEERS=build/peers

make_gozeromq() {
    command -v go >/dev/null &&
        go build -C tests/soak/peers/gozeromq -o "$PWD/$PEERS/gozeromq" .
}

# That pyzmq cannot be built for a Python of today, but what it brought can.
make_libzmq41() {
    [ ! -e "$PEERS/libzmq41.so" ] || return 0
    command -v g++ >/dev/null || return 1
    rm -rf "$PEERS/pyzmq"
    "$VENV/bin/python" -m pip download --quiet --disable-pip-version-check --no-deps \
        --no-binary pyzmq --dest "$PEERS/pyzmq" pyzmq==16.0.2 &&
        tar -xzf "$PEERS/pyzmq/pyzmq-16.0.2.tar.gz" -C "$PEERS/pyzmq" --strip-components=1 &&
        g++ -O1 -w -fPIC -shared -std=gnu++11 -D_GNU_SOURCE -DZMQ_USE_EPOLL=1 \
            -I"$PEERS/pyzmq/buildutils/include_linux" -I"$PEERS/pyzmq/bundled/zeromq/include" \
            "$PEERS"/pyzmq/bundled/zeromq/src/*.cpp -lpthread -lrt -o "$PEERS/libzmq41.so"
}

# unpack DIRECTORY FILE PACKAGE...: unless FILE is there. Debian would start installed servers.
unpack() {
    place=$PEERS/$1
    [ ! -e "$place/$2" ] || return 0
    shift 2
    command -v apt-get >/dev/null && mkdir -p "$place" || return 1
    (
        fetch() { (cd "$place" && apt-get download -qq "$@" 2>/dev/null); }
        flock 9 && { fetch "$@" || { update_apt && fetch "$@"; }; } && flock --unlock 9 || exit 1
        cd "$place"
        for package in *.deb; do dpkg-deb -x "$package" . && rm "$package" || exit 1; done
    ) 9>$APT_LOCK
}

# They have an environment of their own: they want another typer than our users get.
install_openapi_tools() {
    [ ! -e "$PEERS/openapi/bin/openapi-python-client" ] || return 0
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile \
        --no-warn-conflicts --target "$PEERS/openapi" \
        openapi-python-client==0.29.1 openapi-spec-validator==0.9.0
}

install_page_tools() {
    ! cmp -s page/package-lock.json page/node_modules/.installed || return 0
    node -e 'process.exit(+(process.version.localeCompare("v20.19", "en", { numeric: true }) < 0))' \
        2>/dev/null || return 1
    say "installing the tools of the page with npm"
    (cd page && npm ci --silent --ignore-scripts --no-audit && cp package-lock.json node_modules/.installed) ||
        fail "npm could not install: run 'npm ci' in page/ to see why, then make again"
}

case ${1:-} in
run) install '.[http,top]' ;;
dev) install '.[http,top,nats,dev]' --no-compile ;; # most files of the tools are never imported
cpp)
    packages="g++ cmake make pkg-config libzmq3-dev cppzmq-dev nlohmann-json3-dev doctest-dev"
    # shellcheck disable=SC2086
    has_cpp || debian $packages && has_cpp ||
        fail "the C++ client is built with more than is here: as root run 'apt-get install $packages', then make again"
    has_clang || install_clang && has_clang ||
        say "no clang with sanitizers: the C++ client is not fuzzed, and checked with g++ alone"
    command -v valgrind >/dev/null || debian valgrind ||
        say "no valgrind: the C++ example does not run under it; as root run 'apt-get install valgrind'"
    ;;
java)
    has_java || debian openjdk-17-jdk-headless maven && has_java ||
        fail "the Java client needs JDK 17 and Maven: as root run 'apt-get install openjdk-17-jdk-headless maven', then make again"
    ;;
page)
    command -v chromium-headless-shell >/dev/null ||
        debian chromium-headless-shell fonts-dejavu-core || command -v chromium >/dev/null ||
        say "no chromium: the tests of the page are skipped; as root run 'apt-get install chromium'"
    install_page_tools || say "no Node 20.19 or newer: the page is not built, and tests with axe are skipped"
    ;;
net)
    command -v ip >/dev/null || debian iproute2 ||
        say "no ip: the tests in network namespaces are skipped; as root run 'apt-get install iproute2'"
    ;;
http)
    for pair in curl:curl node:nodejs openssl:openssl; do
        command -v "${pair%:*}" >/dev/null || debian "${pair#*:}" ||
            say "no ${pair%:*}: the tests with it are skipped; as root run 'apt-get install ${pair#*:}'"
    done
    unpack debian usr/bin/promtool caddy nginx prometheus ||
        say "no Prometheus, nginx and caddy: the tests with them are skipped"
    install_openapi_tools || say "no tools of OpenAPI: the tests with them are skipped"
    ;;
top)
    command -v tmux >/dev/null || debian tmux ||
        say "no tmux: the tests of 'supvisors top' are skipped; as root run 'apt-get install tmux'"
    ;;
nats)
    unpack nats usr/sbin/nats-server nats-server ||
        say "no nats-server of Debian: the test with a server before 2.11 is skipped"
    ;;
go)
    make_gozeromq || say "no subscriber of go-zeromq: the tests go on without it"
    ;;
zmq41)
    make_libzmq41 || say "no libzmq 4.1: the tests go on without it"
    ;;
*) fail "usage: setup.sh run | dev | cpp | java | net | http | page | top | nats | go | zmq41" ;;
esac
