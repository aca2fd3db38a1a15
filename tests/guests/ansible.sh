#!/bin/bash
# Debian's Ansible deploys jobs to the package with the playbook of the manual. Runs in the machine
# of machine.sh. The directory has new.deb, files.md and data.md.
# needs: MACHINE_PACKAGES=ansible-core,cron
set -euo pipefail

# shellcheck source=tests/guests/common.sh
. ./common.sh
export BELLWETHER_ADDR=/run/bellwether/api.sock
# This machine starts programs slowly.
export ANSIBLE_GATHERING=explicit ANSIBLE_PIPELINING=true
policy=/etc/bellwether/launcher.conf

play() { ansible-playbook -i localhost, -c local "${1:-play.yml}"; }
# changes COUNT [PLAYBOOK]
changes() {
    play "${2:-}" >/tmp/play 2>&1 || { cat /tmp/play; fail "the playbook"; }
    check "Ansible reports $1 changes" prints "changed=$1 " cat /tmp/play
}
jobs_are() { test "$(bellwether jobs -o name | xargs)" = "$*"; }
reload() { check "reload" systemctl reload bellwether; }
versions() { bellwether api '/v1/jobs?fields=name,version'; }

check "install" dpkg -i new.deb
echo 'users = backup' >>$policy
check "the policy" systemctl reload bellwether-launcher
until_true 30 "the agent is ready" bellwether status --quiet
node=$(bellwether nodes -o name)
clean=clean-cache.shop.$node
for program in dump upload clean-cache; do
    printf '#!/bin/sh\nid -un >/tmp/%s\n' $program >/usr/local/bin/$program
    chmod 755 /usr/local/bin/$program
done
block files.md 'Deploy with Ansible' >play.yml
block files.md 'Define a job' >backup.conf
# The home of www-data, which a web server would have created.
mkdir /var/www
echo '15 2 * * * www-data /usr/local/bin/clean-cache' >/etc/cron.d/shop

step "the playbook creates the jobs, and changes nothing the second time"
changes 5
check "the jobs are there at once" jobs_are "$clean" "dump.$node" "upload.$node"
check "the old crontab is gone" test ! -e /etc/cron.d/shop
check "nothing is wrong" prints 'No job needs attention' bellwether status
check "a line runs" bellwether run "$clean" -f
check "as its user" test "$(cat /tmp/clean-cache)" = www-data
check "a parent runs" bellwether run "dump.$node" -f
until_true 10 "its child runs" test -s /tmp/upload
before=$(versions)
changes 0
check "a restart" systemctl restart bellwether
until_true 30 "the agent is ready" bellwether status --quiet
check "a reload" systemctl reload bellwether
check "no job has a new version" test "$(versions)" = "$before"

step "a change keeps the history and a suspension"
check "disable" bellwether job disable "dump.$node"
sed -i 's/"15"/"45"/' play.yml
sed -i 's/^schedule = 0 3/schedule = 0 4/' backup.conf
changes 2
reload
check "the time of the line" prints '45 2 * * *' bellwether job export "$clean"
check "its history" has "$clean" succeeded
check "the time of the section" prints '0 4 * * *' bellwether job export "dump.$node"
check "its suspension" prints 'disabled = true' bellwether job export "dump.$node"
until_true 10 "the audit log" prints "$node:/etc/bellwether/cron.d/shop  change" bellwether audit

step "validate keeps a bad file away, and a bad line is a standing problem"
before=$(versions)
sed -i 's/^schedule = 0 4/schedule = 61 4/' backup.conf
check "the task fails" prints ':2: schedule' play
sed -i 's/^schedule = 61 4/schedule = 0 4/' backup.conf
sed 's/hour: "2"/hour: "25"/' play.yml >bad.yml
changes 1 bad.yml
stands 70 file_invalid /etc/bellwether/cron.d/shop:2
check "all jobs stay" test "$(versions)" = "$before"
changes 1
is_mended 70 file_invalid /etc/bellwether/cron.d/shop

step "so is a user that is not in the policy"
sed -i '/^users = www-data$/d' $policy
stands 80 user_refused www-data
changes 1
is_mended 80 user_refused www-data

step "so is a line that cron still runs"
check "cron runs" systemctl is-active cron
echo '45 2 * * * www-data /usr/local/bin/clean-cache' >/etc/cron.d/shop
stands 80 cron_duplicate /etc/cron.d/shop
changes 2
is_mended 80 cron_duplicate /etc/cron.d/shop
check "status is good again" prints 'No job needs attention' bellwether status

step "a file that was left in /etc/cron.d is found"
check "nothing yet" bellwether migrate cron --all --check
cp /etc/bellwether/cron.d/shop /etc/cron.d
check "it runs twice" prints "/etc/cron.d/shop, line 2: runs twice" bellwether migrate cron --all --check
echo '@daily true' | crontab -u admin -
echo root >/etc/cron.allow
bellwether migrate cron --all --check >/tmp/found 2>&1 || :
check "a crontab that cannot be read is named" grep 'crontab of admin: .*cron.allow' /tmp/found
check "and hides no other" grep 'runs twice' /tmp/found
rm /etc/cron.d/shop

step "a restore of the daily backup leaves the files alone"
check "the backup" systemctl start bellwether-backup
before=$(versions)
check "its restore skips the jobs of files" \
    prints '3 skipped' bellwether restore --replace --yes /var/backups/bellwether/*.backup
check "and changes none" test "$(versions)" = "$before"

step "the playbook removes its jobs, and no others"
printf '%s\n' '[other]' 'schedule = @daily' 'command = true' >/etc/bellwether/jobs.d/other.conf
cat >remove.yml <<'YAML'
- hosts: all
  tasks:
    - ansible.builtin.file: { path: /etc/bellwether/jobs.d/backup.conf, state: absent }
    - ansible.builtin.cron:
        { cron_file: /etc/bellwether/cron.d/shop, name: clean cache, user: www-data, state: absent }
YAML
changes 2 remove.yml
until_true 70 "they are gone" jobs_are "other.$node"
changes 0 remove.yml

step "removing the package names what no longer runs, and a purge keeps the files"
echo '#bellwether a 2026-01-01T00:00:15Z @daily root true' >/opt/moved
ln -s /opt/moved /etc/cron.d/moved
dpkg -r bellwether >/tmp/removed 2>&1
check "the crontab" grep -F /etc/cron.d/moved /tmp/removed
check "the file" grep -Fx /etc/bellwether/jobs.d/other.conf /tmp/removed
check "purge" dpkg --purge bellwether
check "only the file is left" \
    test "$(find /etc/bellwether -type f)" = /etc/bellwether/jobs.d/other.conf
step "passed"
