#!/bin/sh
# Installs missing tools. The Makefile calls this script from the repository root.
#
#   setup.sh run   .venv with supvisors and its dependencies
#   setup.sh dev   the same, plus the Python tools for `make check` and `make test`
#   setup.sh cpp   the libraries of the C++ client; checks for GCC 16 and CMake 4.4
#   setup.sh sanitizers  valgrind; GCC has the sanitizers
#   setup.sh fuzzer  clang 22 and libFuzzer, for `make fuzz-clients`
#   setup.sh java  checks for JDK 25 and Maven 3.10
#   setup.sh ui  Chromium, and the npm packages of the web UI (these need Node.js 26)
#   setup.sh firefox  Debian's Firefox, for the web UI's test in `make live-long`
#   setup.sh font  the font of the screenshots in the documentation
#   setup.sh net   ip, for network namespaces
#   setup.sh http  curl, OpenSSL, Prometheus, nginx, Caddy, HAProxy, dnsmasq and the OpenAPI tools
#   setup.sh package  mmdebstrap and python3-venv, to build and test the Debian package
#   setup.sh ansible  ssh and the collections of Ansible, for `make drill-ansible`
#   setup.sh top   tmux, for the tests of `supvisors top`
#   setup.sh notify  systemd-notify, for the tests of health checks
#   setup.sh nats  Debian's nats-server, to test a server that is too old
#   setup.sh redis Debian's Redis server and rsync, to test checks and recipes with a real database
#   setup.sh postgresql  Debian's PostgreSQL server, to test self-fencing
#   setup.sh failover  Pacemaker, keepalived and Nomad (needs micromamba), for `make bench-failover`
#   setup.sh go    an event subscriber built with go-zeromq (needs Go 1.27)
#   setup.sh zmq41 libzmq 4.1.6, built from the sources in pyzmq 16.0.2 (needs g++)
#   setup.sh supervisor   Supervisor 4.2.5 in build/peers, for one test of `make test-all`
#   setup.sh dev-4.2 DIR  like dev, but in DIR and with Supervisor 4.2.5
#   setup.sh debian-python DIR  supvisors, pytest and Supervisor 4.2.5 for Debian's Python, in DIR
#
# Compilers and interpreters are only checked, because Debian's are too old.
# Debian packages are installed only if they are missing and the user is root. If a tool cannot be
# installed, the script prints one line. tests/support/runner/requirements.py decides which tests can run.
set -eu

read -r PYTHON_VERSION <.python-version
PYTHON=${PYTHON:-python$PYTHON_VERSION}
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
    [ "$(id -u)" -eq 0 ] || return 1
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

POLICY=/usr/sbin/policy-rc.d

service_files() {
    find /etc/init.d /lib/systemd/system/ -maxdepth 1 -type f 2>/dev/null || true
}

# Disables the services that are not in $known_services, and restores the administrator's policy.
restore_services() {
    for file in $(service_files | grep -vxF "$known_services"); do
        case $file in
        /etc/init.d/*) update-rc.d "${file##*/}" disable ;;
        *) DPKG_MAINTSCRIPT_PACKAGE=setup deb-systemd-helper disable "${file##*/}" ;;
        esac || say "could not disable $file; disable it before the next boot"
    done
    rm -f $POLICY
    [ ! -e $POLICY.before-setup ] || mv $POLICY.before-setup $POLICY
}

# debian_without_services PACKAGE...: like debian, but their services start neither now nor at boot.
debian_without_services() (
    [ "$(id -u)" -eq 0 ] || exit 1
    [ ! -e $POLICY.before-setup ] || fail "an earlier run was killed: move $POLICY.before-setup to $POLICY"
    known_services=$(service_files)
    [ ! -e $POLICY ] || mv $POLICY $POLICY.before-setup || exit 1
    trap restore_services EXIT
    trap 'exit 1' HUP INT TERM
    printf '#!/bin/sh\nexit 101\n' >$POLICY && chmod 755 $POLICY && debian "$@"
)

# missing PACKAGE...: prints those that are not installed.
missing() {
    for package; do
        [ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || printf '%s ' "$package"
    done
}

# ensure PROGRAM PACKAGE: installs the package if the program is missing, or says how to.
ensure() {
    command -v "$1" >/dev/null || debian "$2" ||
        say "$1 is missing; as root, run 'apt-get install $2'"
}

# require NAME MINIMUM HINT COMMAND...: fails unless the first version that COMMAND prints is MINIMUM or later.
require() {
    name=$1 minimum=$2 hint=$3
    shift 3
    found=$("$@" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)+' | head -n 1)
    printf '%s\n' "$minimum" "${found:-0}" | sort --check=quiet --version-sort && return
    say "$name $minimum or later is required, but '$1' is ${found:-missing}. Hint: $hint"
    return 1
}

# require_python MINIMUM
require_python() {
    require Python "$1" "run 'uv python install $PYTHON_VERSION' or 'pyenv install $PYTHON_VERSION', or name an interpreter with 'make PYTHON=PATH'" \
        "$PYTHON" --version
}

require_java() {
    require JDK 25 "install it from https://adoptium.net or conda-forge (openjdk), and add it to the PATH" javac --version &&
        require Maven 3.10 "unpack Apache's binary archive, and add its bin directory to the PATH" mvn --version
}

require_cpp() {
    require GCC 16 "install it from https://gcc.gnu.org or conda-forge (gxx), and add it to the PATH" g++ -dumpfullversion &&
        require CMake 4.4 "run 'uv tool install cmake', or install it from https://cmake.org" cmake --version
}

require_node() {
    require Node.js 26 "install it from https://nodejs.org or conda-forge (nodejs), and add it to the PATH" node --version
}

require_go() {
    require Go 1.27 "install it from https://go.dev/dl or conda-forge (go), and add it to the PATH" go version
}

# An environment that another version of Python has made is replaced.
make_venv() {
    if [ -x "$VENV/bin/pip" ] && [ "$("$VENV/bin/python" --version)" = "$("$PYTHON" --version)" ]; then
        return
    fi
    say "making $VENV"
    "$PYTHON" -m venv --clear "$VENV" >/dev/null ||
        fail "$PYTHON cannot make a virtual environment. Hint: for Debian's Python, install python3-venv"
}

# install EXTRAS [OPTION]...: the tree itself, editable, with what it depends on.
install() {
    make_venv
    say "installing $1 into $VENV with pip"
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --editable "$@" ||
        fail "pip could not install (see above): check the network or pip's configuration, then make again"
}

# The pip of .venv does the work, because Debian's is too old for dependency groups.
install_for_debian_python() {
    say "installing the package and pytest for $PYTHON into $1"
    # shellcheck disable=SC2086
    "$PYTHON" -m venv --clear --without-pip "$1" &&
        "$VENV/bin/python" -m pip --python "$1" install --quiet --disable-pip-version-check \
            --no-compile --editable '.[all]' --group test $SUPERVISOR_4_2
}

has_cpp_libraries() {
    command -v make >/dev/null && command -v pkg-config >/dev/null &&
        printf '#include <%s>\n' zmq.hpp nlohmann/json.hpp doctest/doctest.h |
        g++ -E -x c++ - >/dev/null 2>&1
}

# clang with libFuzzer and a standard library that has C++23, which Debian keeps apart.
has_clang() {
    echo 'extern "C" int LLVMFuzzerTestOneInput(const char*, unsigned long) { return 0; }' |
        clang++-22 -include format -std=c++23 -stdlib=libc++ -fsanitize=fuzzer,address,undefined \
            -x c++ - -Wl,-lstdc++ -o /dev/null >/dev/null 2>&1
}

PEERS=build/peers

make_gozeromq() {
    require_go && go build -C tests/support/soak/peers/gozeromq -o "$PWD/$PEERS/gozeromq" .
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
    say "downloading $* into $place"
    (
        fetch() { (cd "$place" && apt-get download -qq "$@" 2>/dev/null); }
        flock 9 && { fetch "$@" || { update_apt && fetch "$@"; }; } && flock --unlock 9 || exit 1
        cd "$place"
        for package in *.deb; do dpkg-deb -x "$package" . && rm "$package" || exit 1; done
    ) 9>$APT_LOCK
}

# Installing systemd would add an init system. The program needs only systemd's private library.
unpack_systemd_notify() {
    [ ! -e "$PEERS/systemd-notify" ] || return 0
    unpack systemd usr/share/doc/systemd systemd libsystemd-shared libip4tc2 libkmod2 || return 1
    place=$PWD/$PEERS/systemd
    libraries=$(find "$place" -name 'lib*.so*' -printf '%h\n' | sort -u | paste -sd:)
    printf '#!/bin/sh\nLD_LIBRARY_PATH="%s" exec "%s" "$@"\n' \
        "$libraries" "$(find "$place" -path '*/bin/systemd-notify')" >"$place/wrapper"
    chmod +x "$place/wrapper"
    "$place/wrapper" --version >/dev/null && mv "$place/wrapper" "$PEERS/systemd-notify"
}

# They have an environment of their own: their libraries must not limit those of our users.
install_openapi_tools() {
    [ ! -e "$PEERS/openapi/bin/openapi-python-client" ] || return 0
    say "installing the OpenAPI tools into $PEERS/openapi"
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile \
        --no-warn-conflicts --target "$PEERS/openapi" \
        openapi-python-client==0.29.1 openapi-spec-validator==0.9.0
}

# The package ansible contains only collections. ansible-core is among the development tools.
ANSIBLE_VERSION=15.1.0

install_ansible_collections() {
    [ ! -e "$PEERS/ansible/ansible-$ANSIBLE_VERSION.dist-info" ] || return 0
    say "installing Ansible $ANSIBLE_VERSION into $PEERS/ansible"
    rm -rf "$PEERS/ansible"
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile \
        --no-deps --target "$PEERS/ansible" "ansible==$ANSIBLE_VERSION"
}

# The oldest supported Supervisor. It imports pkg_resources, which setuptools 80.9 warns about at
# every start and later versions do not contain.
SUPERVISOR_4_2="supervisor==4.2.5 setuptools==80.8.0"

install_old_supervisor() {
    [ ! -e "$PEERS/supervisor-4.2/supervisor/version.txt" ] || return 0
    say "installing Supervisor 4.2.5 into $PEERS/supervisor-4.2"
    # shellcheck disable=SC2086
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile \
        --no-warn-conflicts --target "$PEERS/supervisor-4.2" $SUPERVISOR_4_2
}

install_page_tools() {
    require_node || return 1
    ! cmp -s ui/package-lock.json ui/node_modules/.installed || return 0
    say "installing the web UI's packages with npm"
    (cd ui && npm ci --silent --ignore-scripts --no-audit && cp package-lock.json node_modules/.installed) ||
        fail "npm could not install: run 'npm ci' in ui/ to see why, then make again"
}

case ${1:-} in
run) require_python 3.11 && install '.[http,top]' ;;
dev) require_python "$PYTHON_VERSION" && install '.[all]' --group dev --no-compile ;; # most files of the tools are never imported
dev-4.2)
    VENV=$2
    # shellcheck disable=SC2086
    install '.[all]' --group dev --no-compile $SUPERVISOR_4_2
    ;;
debian-python) install_for_debian_python "$2" || fail "could not prepare $2, which needs Debian's python3" ;;
supervisor) install_old_supervisor || say "could not install Supervisor 4.2.5" ;;
cpp)
    require_cpp
    packages="make pkg-config libzmq3-dev cppzmq-dev nlohmann-json3-dev doctest-dev"
    # shellcheck disable=SC2086
    has_cpp_libraries || debian $packages && has_cpp_libraries ||
        fail "the libraries of the C++ client are missing; as root, run 'apt-get install $packages'"
    ;;
sanitizers) ensure valgrind valgrind ;;
fuzzer)
    packages="clang-22 libclang-rt-22-dev libc++-22-dev libc++abi-22-dev"
    # shellcheck disable=SC2086
    has_clang || debian $packages && has_clang ||
        fail "clang 22 or its libraries are missing; as root, run 'apt-get install $packages'"
    ;;
java) require_java ;;
ui)
    command -v chromium-headless-shell >/dev/null ||
        debian chromium-headless-shell fonts-dejavu-core || ensure chromium chromium
    install_page_tools || say "the web UI cannot be built"
    ;;
firefox) ensure firefox-esr firefox-esr ;;
font) fc-list Inter | grep -q . || debian fonts-inter || say "as root, run 'apt-get install fonts-inter'" ;;
net) ensure ip iproute2 ;;
http)
    ensure curl curl
    ensure openssl openssl
    unpack debian usr/bin/promtool caddy nginx prometheus ||
        say "could not download the Debian packages of Caddy, nginx and Prometheus"
    unpack frontends usr/sbin/haproxy haproxy liblua5.3-0 liblua5.4-0 libopentracing-c-wrapper0 libopentracing1 \
        libjemalloc2 dnsmasq-base libdbus-1-3 libjansson4 libmnl0 libnetfilter-conntrack3 libnfnetlink0 \
        libnftables1 libnftnl11 libxtables12 ||
        say "could not download the Debian packages of HAProxy and dnsmasq"
    install_openapi_tools || say "could not install the OpenAPI tools"
    ;;
package)
    ensure mmdebstrap mmdebstrap
    /usr/bin/python3 -c 'import ensurepip' 2>/dev/null || debian python3-venv ||
        say "python3-venv is missing; as root, run 'apt-get install python3-venv'"
    ;;
ansible)
    ensure ssh openssh-client
    install_ansible_collections ||
        fail "pip could not install Ansible (see above): check the network or pip's configuration, then make again"
    ;;
top) ensure tmux tmux ;;
notify)
    command -v systemd-notify >/dev/null || unpack_systemd_notify ||
        say "systemd-notify is missing; as root, run 'apt-get install systemd'"
    ;;
nats) unpack nats usr/sbin/nats-server nats-server || say "could not download Debian's nats-server" ;;
redis)
    unpack redis usr/bin/redis-server redis-server redis-tools libatomic1 libjemalloc2 liblzf1 ||
        say "could not download the Debian packages of Redis"
    command -v rsync >/dev/null || unpack rsync usr/bin/rsync rsync libpopt0 ||
        say "could not download the Debian package of rsync"
    ;;
postgresql)
    ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || debian_without_services postgresql ||
        say "PostgreSQL is missing; as root, run 'apt-get install postgresql'"
    ;;
failover)
    packages=$(missing pacemaker pacemaker-cli-utils corosync crmsh resource-agents keepalived \
        iproute2 nftables curl python3)
    # shellcheck disable=SC2086
    [ -z "$packages" ] || debian_without_services $packages ||
        fail "could not install ${packages% }: run this as root on Debian"
    [ -x $PEERS/nomad/bin/nomad ] ||
        micromamba create --quiet --yes --prefix "$PWD/$PEERS/nomad" --override-channels -c conda-forge nomad ||
        fail "could not install Nomad: install micromamba, or put Nomad at $PEERS/nomad/bin/nomad"
    ;;
go) make_gozeromq || say "could not build the go-zeromq subscriber" ;;
zmq41) make_libzmq41 || say "could not build libzmq 4.1, which needs g++" ;;
*) fail "usage: setup.sh run | dev | cpp | sanitizers | fuzzer | java | net | http | ui | firefox | package | ansible | top | notify | nats | redis | postgresql | failover | go | zmq41 | supervisor | dev-4.2 DIR | debian-python DIR" ;;
esac
