#!/bin/bash
# The package while SELinux enforces Debian's policy. Runs in the machine of machine.sh, whose
# argument is the number of reboots so far. The directory has old.deb, new.deb and the manual.
# needs: MACHINE_MEMORY=1G MACHINE_PACKAGES=selinux-basics,selinux-policy-default,nginx-light
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock

is_ready() { until_true 60 "the agent is ready" bellwether status --quiet; }
run() { timeout 60 bellwether run -f "$1"; }
through_nginx() { curl -fsS -H 'X-Remote-User: ann' 127.0.0.1:8080/v1/jobs; }

# The type of the main process of a unit.
type_of() { cut -d : -f 3 "/proc/$(property "$1" MainPID)/attr/current"; }

jobs_run() {
    step "jobs run as their users, with limits, secrets and units"
    local unit
    (umask 077 && echo hunter2 >/etc/bellwether/db)
    printf '%s\n' 'users = admin' 'units = t-a.service' 'secret = db /etc/bellwether/db bellwether-job' \
        >>/etc/bellwether/launcher.conf
    printf '%s\n' '[Service]' Type=oneshot 'ExecStart=echo from the unit' >/etc/systemd/system/t-a.service
    systemctl daemon-reload
    check "check-config" bellwether check-config
    job plain '"schedule": "@manually", "command": "id -un"'
    check "the default user" succeeds_with bellwether-job plain
    job user '"schedule": "@manually", "command": "touch ~/made && id -un", "run_as_user": "admin"'
    check "another user" succeeds_with admin user
    job hungry '"schedule": "@manually", "command": "tail /dev/zero", "limits": {"total_memory": "20M"}'
    check "a limit" prints 'out of memory' run hungry
    # shellcheck disable=SC2016 # the job expands it
    job secret '"schedule": "@manually", "secrets": ["db"], "command": "tr a-z A-Z <$CREDENTIALS_DIRECTORY/db"'
    check "a secret" prints HUNTER2 run secret
    printf '[unit]\nschedule = @manually\nunit = t-a.service\n' >/etc/bellwether/jobs.d/a.conf
    check "reload" systemctl reload bellwether
    unit=$(bellwether jobs -o name | grep unit)
    if ! grep -q '^12' /etc/debian_version; then
        check "the run says why it has no output" prints 'insufficient permissions' run "$unit"
        check "the recipe" sh -ec "$(block units.md 'Under SELinux')"
    fi
    check "a unit" prints 'from the unit' run "$unit"
}

upgrade() {
    step "an upgrade keeps the job that runs"
    local launcher
    job long '"schedule": "@manually", "command": "echo start; until [ -e /tmp/go ]; do sleep 1; done; echo end"'
    check "run" bellwether api POST /v1/jobs/long/run
    until_true 10 "it runs" has long '"state":"running"'
    launcher=$(property bellwether-launcher MainPID)
    check "upgrade" dpkg -i new.deb
    is_ready
    until_true 10 "the new launcher" test /usr/bin/bellwether-launcher -ef "/proc/$launcher/exe"
    touch /tmp/go
    until_true 30 "the job ends" has long '"state":"succeeded"'
    check "its output" has long 'start.nend'
}

sign_on() {
    step "nginx reaches the socket only with the module of the manual"
    local socket
    printf '%s\n' 'socket-role = user:www-data proxy' 'proxy-role = user:ann read' \
        >>/etc/bellwether/bellwether.conf
    check "restart" systemctl restart bellwether
    is_ready
    echo "server { listen 127.0.0.1:8080; location / { proxy_pass http://unix:$BELLWETHER_ADDR:/; } }" \
        >/etc/nginx/sites-enabled/default
    check "nginx" systemctl restart nginx
    check "nginx is confined" test "$(type_of nginx)" = httpd_t
    check "it is refused" prints 502 through_nginx
    setenforce 0
    check "only SELinux refuses it" through_nginx
    setenforce 1
    # A service without a policy of its own has other types on Debian than on RHEL.
    socket=$(stat -c %C $BELLWETHER_ADDR | cut -d : -f 3)
    step "the socket has the type $socket"
    block security.md 'Sign-on under SELinux' |
        sed "s/unconfined_service_t/$(type_of bellwether)/; s/var_run_t/$socket/" >/tmp/recipe
    check "the recipe" sh -e /tmp/recipe
    through_nginx >/dev/null || dmesg | grep 'avc.*httpd_t' | tail -n 5
    check "it is allowed" prints '"name":"plain"' through_nginx
}

if [ "$1" = 0 ]; then
    step "label the files"
    mkdir /run/root
    mount --bind / /run/root
    check "setfiles" setfiles -F -r /run/root /etc/selinux/default/contexts/files/file_contexts /run/root
    systemctl reboot
    sleep 600
fi

# The policy does not let the machine write its exit code to the host.
trap 'setenforce 0' EXIT
check "enforce" setenforce 1
check "process 1 has its type" grep -a :init_t: /proc/1/attr/current
step "install"
check "install" dpkg -i old.deb
is_ready
step "the agent runs as $(type_of bellwether), the launcher as $(type_of bellwether-launcher)"
jobs_run
upgrade
sign_on
check "it still enforces" test "$(getenforce)" = Enforcing
step "passed"
