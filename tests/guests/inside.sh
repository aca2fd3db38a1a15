#!/bin/bash
# The package as a service of a real systemd: it survives an upgrade, mistakes and a reboot. Runs in
# the machine of machine.sh, whose argument is the number of reboots so far. The directory has
# new.deb, and old.deb with a lower version.
# needs: PACKAGE=deb
set -euo pipefail
conf=/etc/bellwether/bellwether.conf
policy=/etc/bellwether/launcher.conf
tokens=/etc/bellwether/tokens

# shellcheck source=tests/guests/common.sh
. ./common.sh

# refused WHAT TEXT: the agent does not start, does not try again, and its status has the text.
refused() {
    ! systemctl restart bellwether 2>/dev/null || fail "it starts with $1"
    sleep 3
    check "$1: it stays as it is" test "$(property bellwether ActiveState)" = failed
    check "$1: it was started once" test "$(property bellwether NRestarts)" = 0
    # shellcheck disable=SC2016 # the other bash expands it
    check "$1: the status says why" bash -c 'systemctl status bellwether | grep -F "$0"' "$2"
    systemctl reset-failed bellwether
}

ready() { curl -s --unix-socket /run/bellwether/api.sock localhost/ready; }
run_as() { timeout 30 bellwether run -f "as-$1"; }
call_as() { curl -fs -H "Authorization: Bearer $(grep -o -m1 'bw_[^ "]*' "/tmp/$1")" 127.0.0.1:4445/v1/jobs; }

# notifies NAME: a new job of this name fails, and its notification goes out.
notifies() {
    job "$1" "\"schedule\": \"@manually\", \"command\": \"false\",
        \"notify\": {\"command\": \"touch /tmp/notified-$1\"}"
    check "run" bellwether api POST "/v1/jobs/$1/run"
    until_true 40 "the notification goes out" test -e "/tmp/notified-$1"
    check "delete" bellwether api DELETE "/v1/jobs/$1"
}

policy_faults() {
    step "a deleted user fails only its own jobs, also after a restart"
    local user action
    useradd -m leaver
    cp $policy /tmp/policy
    echo 'users = leaver, member, daemon' >>$policy
    for user in '' leaver member daemon stranger; do
        job "as-$user" "\"schedule\": \"@manually\", \"command\": \"id\", \"run_as_user\": \"$user\""
    done
    check "all files are valid" prints "$policy: OK" bellwether check-config
    check "its job runs" run_as leaver
    userdel leaver
    for action in is-active reload restart; do
        check "$action" systemctl $action bellwether-launcher
        until_true 10 "/ready warns" prints user_unavailable ready
        check "the run says why" prints "$policy: there is no user" run_as leaver
        check "another user" run_as member
        check "the default user" run_as ''
    done
    notifies deleted

    step "a broken policy revokes but grants nothing, and fails the reload"
    printf 'users = member, stranger\nany-writr = member\n' | cat /tmp/policy - >$policy
    check "the reload fails" fails systemctl reload bellwether-launcher
    check "check-config says why" prints 'did you mean any-writer?' bellwether check-config
    for action in is-active restart; do
        check "$action" systemctl $action bellwether-launcher
        until_true 10 "status says why" prints 'did you mean any-writer?' bellwether status
        check "status fails" fails bellwether status --quiet
        check "an unchanged user" run_as member
        check "the default user" run_as ''
        check "a removed user" prints 'is not allowed' run_as daemon
        check "an added user" prints 'is not allowed' run_as stranger
    done
    notifies broken
    cp /tmp/policy $policy
    check "reload" systemctl reload bellwether-launcher
    until_true 10 "the agent is ready" bellwether status --quiet
}

token_faults() {
    step "a reload names the settings that need a restart"
    local name
    install -m 640 -g bellwether /dev/null $tokens
    for name in kept removed; do bellwether keygen token $name read >>$tokens 2>/tmp/$name; done
    printf '%s\n' "token-file = $tokens" 'http-addr = 127.0.0.1:4445' \
        'socket-role = group:domain admins write' >>$conf
    check "reload" systemctl reload bellwether
    until_true 5 "the log" prints 'http-addr, socket-role, token-file' journalctl -u bellwether
    check "it starts with an unknown group" systemctl restart bellwether
    check "/ready warns" prints socket_role_unresolved ready
    until_true 10 "a token" call_as removed

    step "a broken token file revokes but grants nothing, and fails the reload"
    sed -i 's/^removed .*/typo/' $tokens
    bellwether keygen token added read >>$tokens 2>/tmp/added
    check "the reload fails" fails systemctl reload bellwether
    check "an unchanged token" call_as kept
    check "a removed token" fails call_as removed
    check "an added token" fails call_as added
    check "check-config says why" prints "$tokens:2:" bellwether check-config
    check "restart" systemctl restart bellwether
    until_true 10 "status says why" prints "$tokens:2:" bellwether status
    check "jobs run" run_as ''
    check "an added token after the restart" fails call_as added
    sed -i /^typo/d $tokens
    check "reload" systemctl reload bellwether
    check "the added token" call_as added
    cp /tmp/conf $conf
    check "restart" systemctl restart bellwether
}

# rejected TEXT SETTING...: check-config fails with these settings, and prints the text.
rejected() {
    printf '%s\n' "${@:2}" | cat /tmp/conf - >$conf
    check "check-config fails" fails bellwether check-config
    check "check-config says why" prints "$1" bellwether check-config
}

check_config() {
    step "check-config sees what the service would see, and does not disturb it"
    local dir agent drop_in=/etc/systemd/system/bellwether.service.d/port.conf
    agent=$(property bellwether MainPID)
    install -d -m 700 /etc/private
    install -d -m 755 /home/shared
    for dir in /etc/private /home/shared; do
        install -m 640 -g bellwether /dev/null $dir/tokens
        rejected "$dir/tokens: the directory ${dir%/shared} can be entered only by its owner" \
            "token-file = $dir/tokens"
    done
    chown root /var/lib/bellwether/hard
    rejected 'hard: permission denied; all files there must belong' ''
    chown bellwether /var/lib/bellwether/hard
    rejected 'is for an agent with own-launcher' 'spool-dir = /var/spool/bellwether'
    rejected 'cannot listen on 127.0.0.1:443' 'http-addr = 127.0.0.1:443'
    printf '%s\n' '[Service]' {CapabilityBoundingSet,AmbientCapabilities}=CAP_NET_BIND_SERVICE >$drop_in
    systemctl daemon-reload
    check "a drop-in counts" prints 'bellwether.service: OK' bellwether check-config
    check "a member is told what is left out" prints 'only root' runuser -u member bellwether check-config
    check "the agent is the same" test "$(property bellwether MainPID)" = "$agent"
    check "its socket is still there" test -S /run/bellwether/api.sock
    check "no copy is left" fails compgen -G '/run/systemd/system/bellwether_check_*'
    check "it starts after OK" systemctl restart bellwether
    check "its own port counts as free" bellwether check-config
    rm $drop_in
    cp /tmp/conf $conf
    systemctl daemon-reload
    check "restart" systemctl restart bellwether
}

credentials() {
    step "credentials of systemd: a secret of a job, and the tokens of the agent"
    local unit units=/etc/systemd/system
    mkdir -p $units/bellwether-launcher.service.d
    (umask 077 && echo hunter2 >/root/db && bellwether keygen token cred read >/root/tokens 2>/tmp/cred)
    printf '[Service]\nLoadCredential=db:/root/db\n' >$units/bellwether-launcher.service.d/cred.conf
    printf '[Service]\nLoadCredential=tokens:/root/tokens\n' >$units/bellwether.service.d/cred.conf
    echo 'secret = db credential:db bellwether-job' >>$policy
    printf '%s\n' 'token-file = /run/credentials/bellwether.service/tokens' \
        'http-addr = 127.0.0.1:4445' >>$conf
    systemctl daemon-reload
    check "restart" systemctl restart bellwether-launcher bellwether
    until_true 10 "a token from a credential" call_as cred
    # shellcheck disable=SC2016 # the job expands it
    job as-secret '"schedule": "@manually", "secrets": ["db"],
        "command": "cd $CREDENTIALS_DIRECTORY; echo $(tr a-z A-Z <db) $(cat db) $PWD"'
    for unit in bellwether bellwether-launcher; do
        check "the job gets it" prints 'HUNTER2 ******** /run/bellwether-secrets.' run_as secret
        check "reload" systemctl reload $unit
    done
    check "also after a reload" prints HUNTER2 run_as secret
    check "its files are removed" fails compgen -G '/run/bellwether-secrets.*'
    check "no data file has it" fails grep -r hunter2 /var/lib/bellwether
    check "check-config finds the credentials" bellwether check-config
    rm /root/db
    check "and misses one" prints 'LoadCredential: /root/db: No such' bellwether check-config
    rm $units/bellwether*.service.d/cred.conf
    cp /tmp/policy $policy
    cp /tmp/conf $conf
    systemctl daemon-reload
    check "restart" systemctl restart bellwether
    until_true 10 "the agent is ready" bellwether status --quiet
}

old_kernel() {
    step "jobs run without the system calls that Linux has gained after 5.3"
    local unit calls='clone3 close_range openat2 faccessat2 pidfd_getfd epoll_pwait2 process_madvise'
    for unit in bellwether bellwether-launcher; do
        mkdir -p /run/systemd/system/$unit.service.d
        # Each possible descriptor is now closed with a call, which takes very long in this machine.
        # The file comes after test.conf. systemd 257 refuses CALL:ENOSYS in a list of allowed calls.
        printf '%s\n' '[Service]' LimitNOFILE=1024 SystemCallErrorNumber=ENOSYS \
            "SystemCallFilter=~$calls" >/run/systemd/system/$unit.service.d/with-old-kernel.conf
    done
    systemctl daemon-reload
    check "restart" systemctl restart bellwether-launcher bellwether
    until_true 20 "the agent is ready" bellwether status --quiet
    check "the launcher notices" prints 'older than 5.7' journalctl -b -u bellwether-launcher
    check "a job" run_as ''
    job as-late '"schedule": "@manually", "command": "sleep 600", "timeout": "1s"'
    check "a timeout" prints 'longer than its timeout' run_as late
    rm -r /run/systemd/system/bellwether*.service.d
    systemctl daemon-reload
    check "restart" systemctl restart bellwether-launcher bellwether
    until_true 20 "the agent is ready" bellwether status --quiet
}

first_boot() {
    # A denied system call kills the process here, so that it cannot be overlooked.
    local drop_ins=/etc/systemd/system/bellwether.service.d
    mkdir -p $drop_ins
    printf '[Service]\nSystemCallErrorNumber=kill\n' >$drop_ins/test.conf

    step "install: the service runs, and root and the group may call it"
    check "install" dpkg -i old.deb
    until_true 10 "the agent is ready" bellwether status --quiet
    check "its system calls are filtered" grep -q 'Seccomp:.*2' \
        "/proc/$(property bellwether MainPID)/status"
    useradd -m --groups bellwether member
    useradd -m stranger
    check "a member of the group" runuser -u member bellwether api /v1/jobs
    ! runuser -u stranger bellwether api /v1/jobs >/dev/null 2>&1 || fail "a stranger may call"

    step "upgrade: the job that runs goes on, and no due time is missed"
    job long '"schedule": "@manually", "command": "id -un; sleep 15; echo the end"'
    job tick '"schedule": "* * * * * *", "command": "true", "run_on": "any", "catchup": "all"'
    check "run" bellwether api POST /v1/jobs/long/run
    until_true 10 "it runs" has long '"state":"running"'
    launcher=$(property bellwether-launcher MainPID)
    agent=$(property bellwether MainPID)
    echo 'max-runing = 5' >>$conf
    check "an upgrade with a mistake" prints "the old agent runs" dpkg -i new.deb
    check "the agent is not stopped" kill -0 "$agent"
    sed -i '$d' $conf
    echo 'users = departed' >>$policy
    check "an upgrade with a user who has left" prints departed dpkg -i new.deb
    sed -i '$d' $policy
    check "the agent is restarted" fails kill -0 "$agent"
    until_true 10 "the agent is ready" bellwether status --quiet
    check "the launcher is the same process" \
        test "$(property bellwether-launcher MainPID)" = "$launcher"
    until_true 10 "the launcher is the new program" \
        test /usr/bin/bellwether-launcher -ef "/proc/$launcher/exe"
    until_true 30 "the job ends" has long '"state":"succeeded"'
    check "its output" has long 'bellwether-job.nthe end'
    sleep 3
    runs tick | grep -o '"scheduled_for":"[^"]*"' | grep -o '..Z' | tr -d Z >/tmp/seconds
    ! runs tick | grep -E -o '"state":"(missed|skipped|failed|lost)"' || fail "a run is missing"
    awk 'NR > 1 && ($1 - last + 60) % 60 != 1 { exit 1 } { last = $1 }' /tmp/seconds ||
        fail "due times of each second: $(tr '\n' ' ' </tmp/seconds)"
    check "delete" bellwether api DELETE /v1/jobs/tick

    step "mistakes: the service fails once, and its status says why"
    cp $conf /tmp/conf
    echo 'max-runing = 5' >>$conf
    refused "a misspelt setting" 'did you mean max-running?'
    cp /tmp/conf $conf
    echo 'http-addr = 127.0.0.1:4444' >>$conf
    (cd /tmp && exec setsid bellwether agent --http-addr 127.0.0.1:4444 >/dev/null 2>&1) &
    until_true 10 "another program has the port" curl -s 127.0.0.1:4444/health
    refused "an occupied port" 'cannot listen on 127.0.0.1:4444'
    cp /tmp/conf $conf
    chown root /var/lib/bellwether/hard
    refused "a file of another user" 'see chown(1)'
    chown bellwether /var/lib/bellwether/hard
    check "start" systemctl start bellwether
    until_true 10 "the agent is ready" bellwether status --quiet

    policy_faults
    token_faults
    check_config
    credentials
    old_kernel

    step "reboot, while a job runs and another one is due each minute"
    trap='trap \"echo cleaned up; exit 3\" TERM'
    job ends "\"schedule\": \"@manually\", \"command\": \"$trap; sleep 1000 & wait\""
    job late '"schedule": "* * * * *", "command": "true", "run_on": "any"'
    check "run" bellwether api POST /v1/jobs/ends/run
    until_true 10 "it runs" has ends '"state":"running"'
    mkdir -p /etc/systemd/system/bellwether.service.d
    printf '%s\n' '[Service]' "ExecStopPost=+sh -c 'bellwether journal dump /var/lib/bellwether >/var/tmp/at-stop'" \
        >/etc/systemd/system/bellwether.service.d/dump.conf
    systemctl daemon-reload
    sleep 1
    # The machine is down until the next minute has begun.
    sleep $(((118 - 10#$(date +%S)) % 60))
    systemctl reboot
    sleep 100
}

second_boot() {
    step "after the reboot"
    until_true 20 "the agent is ready" bellwether status --quiet
    check "the job was ended in order, and its end is known" has ends '"state":"killed"'
    check "it was recorded before the reboot" grep -q 'cleaned up' /var/tmp/at-stop
    check "its last words" has ends 'cleaned up'
    until_true 5 "the run that was due meanwhile is caught up" has late '"state":"succeeded"'

    step "remove keeps the data, purge removes it"
    check "remove" dpkg -r bellwether
    check "no process is left" bash -c '! readlink /proc/[0-9]*/exe | grep bellwether'
    check "the data is kept" test -e /var/lib/bellwether/hard
    check "purge" dpkg -P bellwether
    check "the data is gone" test ! -e /var/lib/bellwether
    step "passed"
}

if [ "$1" = 0 ]; then first_boot; else second_boot; fi
