#!/bin/sh
# Builds the packages for arm64 as `make dist` does, and tries them under qemu-user: jobs, and the
# tests of `sys` and of the parsers. Needs root, Linux 6.7, jq, what `make dist` needs, and the
# qemu-user of Debian 13. That of Debian 12 cannot run the launcher: it lacks PR_SET_CHILD_SUBREAPER.
#
# The emulator passes system calls to the kernel of this machine. So it shows neither the weaker
# memory ordering of arm64, nor its larger pages, nor its speed, nor the sandbox of the service. It
# also lacks clone3(2), and children that share the memory of their parent. And it is itself behind
# /proc/self/exe, so that a launcher keeps upgrading itself in place while an agent is connected.
set -eu
cd "$(dirname "$0")/../.."

step() { echo "arm64-test: $*"; }

fail() {
    echo "arm64-test: FAILED: $*" >&2
    cat "$work"/*.log >&2
    exit 1
}

build() {
    step "build"
    ARCHS=arm64 DIST=$work/dist SBOM=${SBOM:-no} sh packaging/build.sh dist >/dev/null
    dpkg-deb -x "$work"/dist/*_arm64.deb "$work/root"
    [ "$(rpm -qp --qf '%{ARCH}' "$work"/dist/*.rpm)" = aarch64 ] || fail "the rpm is for another machine"
    for program in "$work"/root/usr/bin/*; do
        readelf -h "$program" | grep -q AArch64 || fail "$program is for another machine"
        step "${program##*/} has $(stat -c %s "$program") bytes"
    done
    build_tests sys -p bellwether-sys --lib
    build_tests parsers -p bellwether --test parsers
}

# build_tests NAME ARGUMENT...: links the test program as $work/NAME.
build_tests() {
    name=$1
    shift
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc "${CARGO:-cargo}" test --locked \
        --no-run --target aarch64-unknown-linux-gnu --message-format=json-render-diagnostics "$@" \
        >"$work/built"
    ln -s "$(jq -r 'select(.executable and .profile.test) | .executable' "$work/built")" "$work/$name"
}

# The programs start each other, so the kernel must call the emulator. With a user namespace, this
# host is not changed. It has all users, because the launcher changes them.
run_in_namespace() {
    unshare --user sleep infinity &
    holder=$!
    while [ "$(readlink "/proc/$holder/ns/user")" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.1; done
    for map in uid_map gid_map; do
        echo '0 0 4294967295' >"/proc/$holder/$map"
    done
    nsenter --user --target "$holder" unshare --mount --pid --fork --kill-child --mount-proc \
        sh tests/packages/arm64.sh --inside "$work"
}

register_emulator() {
    # With its option -L, the emulator would show that directory in place of /, where the launcher
    # begins to check a path.
    mount -t overlay -o lowerdir=/usr/aarch64-linux-gnu/lib:/usr/lib none /usr/lib
    mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
    # The field e_machine of an ELF header is at byte 18.
    printf '%s\n' ":arm64:M:18:\\xb7\\x00::$(command -v qemu-aarch64):" >/proc/sys/fs/binfmt_misc/register
}

# prints TEXT ARGUMENT...: the command line prints the text, whatever its exit code is.
prints() {
    text=$1
    shift
    timeout 120 bellwether "$@" >"$work/out" 2>&1 || :
    grep -qF -- "$text" "$work/out" || fail "bellwether $*: no '$text' in: $(cat "$work/out")"
}

# try_jobs DATA USER: the agent of that directory runs jobs as this user.
try_jobs() {
    export BELLWETHER_ADDR="$1/api.sock"
    for _ in $(seq 120); do
        ! bellwether status --quiet 2>/dev/null || break
        sleep 0.5
    done
    prints who add who @manually -- id -un
    [ "$(bellwether run -f who)" = "$2" ] || fail "the job does not run as $2"
    prints slow api /v1/jobs -d '{"name": "slow", "schedule": "@manually", "command": "sleep 600", "timeout": "1s"}'
    prints 'longer than its timeout' run -f slow
    prints tick add tick '* * * * * *' -- true
    sleep 4
    prints succeeded runs tick
    prints tick job disable tick
}

inside() {
    register_emulator
    PATH=$work/root/usr/bin:$PATH

    step "the tests of sys, except for the one that measures the stack of a child in shared memory"
    (cd src/sys && "$work/sys" --quiet --skip a_child_leaves_a_quarter_of_its_stack)
    step "the tests of the parsers"
    "$work/parsers" --quiet

    step "an agent with its own launcher runs jobs"
    bellwether agent --config /dev/null --data-dir "$work/alone" --http-addr 127.0.0.1:0 2>"$work/alone.log" &
    try_jobs "$work/alone" root

    step "a launcher with a policy runs them as another user"
    printf '%s\n' 'agent-user = nobody' 'default-user = daemon' >"$work/policy"
    install -d -o nobody -m 750 "$work/service"
    bellwether-launcher --data-dir "$work/service" --policy "$work/policy" 2>"$work/launcher.log" &
    setpriv --reuid nobody --regid nogroup --clear-groups bellwether agent --config /dev/null \
        --data-dir "$work/service" --own-launcher=false --http-addr 127.0.0.1:0 2>"$work/agent.log" &
    try_jobs "$work/service" daemon
    step "passed"
}

if [ "${1-}" = --inside ]; then
    work=$2
    inside
    exit
fi
work=$(mktemp -d)
holder=
trap '[ -z "$holder" ] || kill "$holder"; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP
chmod 755 "$work"
build
run_in_namespace
