# shellcheck shell=bash
# Functions for the guests with containers. Their directory has new.deb, containers.md, image.sh,
# application.py and packaging/container. /run/host/share has the kernel's modules, the base image
# and, in bin, the programs of Kubernetes. Each guest defines show_logs, and sets API to a URL.
# shellcheck source=tests/guests/common.sh
. ./common.sh

# The address of the guest, as its containers see it.
HOST=192.0.2.1

step() { echo "vm-test: after $SECONDS s: $*"; }

fail() {
    echo "vm-test: FAILED: $*"
    show_logs
    exit 1
}

start_docker() {
    systemctl stop docker.socket docker containerd
    mkdir -p /lib/modules
    mount --bind /run/host/share/modules /lib/modules
    modprobe -a overlay veth br_netfilter dummy iptable_filter iptable_nat
    # nftables does not work with this kernel.
    for program in iptables ip6tables; do
        update-alternatives --quiet --set "$program" "/usr/sbin/$program-legacy"
    done
    echo "nameserver $HOST" >/etc/resolv.conf
    ip link add host0 up type dummy
    ip address add "$HOST/24" dev host0
    ip route add default dev host0
    systemctl reset-failed
    check "Docker starts" systemctl start docker
}

build_image() {
    step "the image is built"
    dpkg-deb -x new.deb package
    check "the base" docker import /run/host/share/base.tar base
    check "the image" env BASE=base PROGRAM=package/usr/bin/bellwether \
        sh packaging/container/build.sh
}

# follow HEADING [NUMBER]: runs that block of the manual.
follow() {
    block containers.md "$@" >recipe
    check "the manual has $*" test -s recipe
    check "the commands of $*" bash -e recipe
}

# Keeps the token that the last check has printed.
save_token() { grep -Eo 'bw_[0-9a-f]+' /run/out >token || fail "a token is printed"; }

api() { curl -fsS -m 30 -H "Authorization: Bearer $(<token)" "$API$1" "${@:2}"; }

# holds PATH FILTER: the filter of jq is true for the response.
holds() { api "$1" >/run/response && cat /run/response && jq -e "$2" /run/response; }

# await WHAT COMMAND...: like until_true, but leaves the only processor to the containers.
await() { until_true 600 "$1" or_pause "${@:2}"; }
or_pause() { "$@" || { sleep 5 && false; }; }

start_callbacks() {
    await "five nodes" holds /v1/members 'length == 5'
    check "the API needs a token" prints 401 curl -fsS "$API/v1/jobs"
    touch ordered arrived completed repeated messages
    python3 application.py "$HOST" "$API" 2>application.log &
    callbacks_go_on
}

has_lines() { (($(wc -l <"$1") >= $2)); }
callbacks_go_on() { await "further callbacks" has_lines completed $(($(wc -l <ordered) + 10)); }
has_each_once() { diff <(sort ordered) <(sort "$1"); }

check_callbacks() {
    step "each callback has arrived once, and none was cut"
    touch stop
    await "the last order" test -e stopped
    await "each job has succeeded, and is deleted" holds /v1/jobs 'length == 0'
    check "each has arrived once" has_each_once arrived
    check "none was cut" has_each_once completed
    step "$(wc -l <ordered) callbacks; $(wc -l <repeated) requests to the API were repeated"

    step "the old workers are removed, and only a failure sends a message"
    await "five nodes" holds /v1/members 'length == 5'
    check "a failing job" api /v1/jobs \
        -d '{"name": "broken", "schedule": "@manually", "command": "false"}'
    check "its run" api /v1/jobs/broken/run -X POST
    await "its message" grep broken messages
    check "no other message" fails grep -v -e broken -e '^$' messages
}
