#!/bin/bash
# The rpm package and its scripts, from a released version to a new installation after an erase. The
# machine is a Debian, so rpm ignores the dependencies, and neither dnf nor Red Hat's systemd is
# tried. Runs in the machine of machine.sh, whose argument is the number of reboots so far.
# The package of f2510e77 has bellwether.conf and launcher.conf, so its erase renames these files.
# needs: PACKAGE=rpm RELEASED=8f731b79,f2510e77 MACHINE_PACKAGES=rpm
set -euo pipefail
# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
etc=/etc/bellwether

is_ready() { until_true 30 "the agent is ready" bellwether status --quiet; }
settings() { stat -c '%n %U %G %a' $etc/*.conf && cat $etc/*.conf; }

# The command of the manual.
start() {
    check "the manual has the command" grep -F "\`systemctl enable --now bellwether-launcher bellwether\`" install.md
    check "start" systemctl enable --now bellwether-launcher bellwether
    is_ready
}

# install_package FILE
install_package() {
    check "install" rpm -i --nodeps "$1"
    cp /run/out /root/installed
    check "the preset counts" fails systemctl is-enabled bellwether
    check "it is not started" fails systemctl is-active bellwether
    start
}

erase() {
    check "erase" rpm -e bellwether
    check "no process is left" bash -c '! readlink /proc/[0-9]*/exe | grep bellwether'
    check "no file is left in /usr" fails prints bellwether find /usr -name '*bellwether*'
    check "no unit is enabled" fails prints bellwether find /etc/systemd -name '*bellwether*'
}

has_old_settings() {
    check "the files are the same" diff /root/settings <(settings)
    check "no copy is left" fails compgen -G "$etc/*.rpm[sr]*"
    check "no other settings are offered" test ! -e $etc/bellwether.conf.rpmnew
    check "the user of the policy" succeeds_with admin as-admin
    check "the address of the settings" curl -fs 127.0.0.1:4445/health
}

first_installation() {
    step "a first installation works, and an erase leaves only settings and data"
    install_package new.rpm
    check "it says that sendmail is missing" grep 'nobody is notified' /root/installed
    check "the settings" cmp $etc/bellwether.conf /usr/share/bellwether/bellwether.conf
    check "verify" rpm -V --nodeps bellwether
    check "the settings are secret" test "$(stat -c '%G %a' $etc/bellwether.conf)" = 'bellwether 640'
    job first '"schedule": "@manually", "command": "id -un"'
    check "a job" succeeds_with bellwether-job first
    erase
    check "the data is kept" test -e /var/lib/bellwether/hard
    rm -r $etc /var/lib/bellwether
}

saved_settings() {
    step "the settings outlast an erase of the released version, even if it has renamed them"
    install_package released.rpm
    echo '# changed' | tee -a $etc/bellwether.conf >>$etc/launcher.conf
    settings >/root/settings
    # For the next step. Only an erase of an older release leaves such a file.
    cp -p $etc/launcher.conf /root/launcher.conf.rpmsave
    erase
    install_package new.rpm
    check "the files are the same" diff /root/settings <(settings)

    step "a file that was written after the erase goes before the saved one"
    erase
    mv /root/launcher.conf.rpmsave $etc
    echo '# newer' >>$etc/launcher.conf
    install_package new.rpm
    check "it stays" grep -x '# newer' $etc/launcher.conf

    step "a policy that was deleted stays deleted"
    rm $etc/launcher.conf
    check "upgrade" rpm -U --replacepkgs --nodeps new.rpm
    check "there is no policy" test ! -e $etc/launcher.conf
    erase
    rm -r $etc /var/lib/bellwether
}

upgrade() {
    step "an upgrade from the released version keeps the jobs that run, and misses no due time"
    local launcher
    install_package released.rpm
    echo 'http-addr = 127.0.0.1:4445' >>$etc/bellwether.conf
    echo 'users = admin' >>$etc/launcher.conf
    check "restart" systemctl restart bellwether
    is_ready
    job as-admin '"schedule": "@manually", "command": "id -un", "run_as_user": "admin"'
    job long '"schedule": "@manually", "command": "echo start; until [ -e /tmp/go ]; do sleep 1; done; echo end"'
    # shellcheck disable=SC2016 # the job expands it
    job tick '"schedule": "* * * * * *", "catchup": "all", "command": "echo $BELLWETHER_SCHEDULED_FOR >>/tmp/due"'
    check "run" bellwether api POST /v1/jobs/long/run
    until_true 10 "it runs" has long '"state":"running"'
    launcher=$(property bellwether-launcher MainPID)
    settings >/root/settings
    check "upgrade" rpm -U --nodeps new.rpm
    is_ready
    until_true 10 "the new launcher" test /usr/bin/bellwether-launcher -ef "/proc/$launcher/exe"
    check "the new agent" test /usr/bin/bellwether -ef "/proc/$(property bellwether MainPID)/exe"
    check "it is still enabled" systemctl is-enabled bellwether bellwether-launcher
    touch /tmp/go
    until_true 30 "the job ends" has long '"state":"succeeded"'
    check "its output" has long 'start.nend'
    check "disable" bellwether job disable tick
    sleep 3
    each_second_once /tmp/due
    has_old_settings
}

reinstallation() {
    step "an installation after an erase continues with the settings and the data"
    settings >/root/settings
    erase
    check "the settings stay in place" grep 4445 $etc/bellwether.conf
    install_package new.rpm
    has_old_settings
    check "the history" has long 'start.nend'
}

if [ "$1" = 1 ]; then
    is_ready
    has_old_settings
    check "the reason of the run" has endless 'its host was shut down'
    step "passed"
    exit
fi

# As on RHEL, a unit is disabled unless a preset names it.
mkdir -p /etc/systemd/system-preset
echo 'disable *' >/etc/systemd/system-preset/99-default.preset
first_installation
saved_settings
upgrade
reinstallation
step "a reboot"
job endless '"schedule": "@manually", "command": "sleep 600"'
check "run" bellwether api POST /v1/jobs/endless/run
until_true 10 "it runs" has endless '"state":"running"'
systemctl reboot
sleep 600
