# shellcheck shell=bash
# shellcheck disable=SC2016 # the jobs expand their variables
# A backup in three steps on three database hosts, and a snapshot with a clean-up.

start() {
    program /usr/local/bin/dump \
        'test "$BELLWETHER_NODE_NAME" != db2 || { echo "No space left on device"; exit 1; }'
    for name in upload prune mount-snapshot; do
        program "/usr/local/bin/$name" true
    done
    program /usr/local/bin/copy-snapshot 'echo "Connection refused"; exit 1'
    program /usr/local/bin/unmount-snapshot 'echo "/mnt/snapshot is unmounted"'
    echo 'notify-mail = ops@example.org' >/etc/bellwether/bellwether.conf
    leader db1 --tag role=db
    worker db2 --tag role=db
    worker db3 --tag role=db
    cat >backup.conf <<'END'
[dump]
schedule = 0 3 * * *
tags.role = db
run_on = all
command = /usr/local/bin/dump

[upload]
parent_job = dump
run_on = parent
command = /usr/local/bin/upload

[prune]
parent_job = upload
run_on = parent
command = /usr/local/bin/prune
END
}

fail_on_db2() {
    set_clock '2030-01-09 02:59:58'
    until_prints 'failed on db2' bellwether status
}

make_room() {
    program /usr/local/bin/dump true
}

fail_to_copy() {
    bellwether job apply -f - <<'END'
[mount]
schedule = 0 4 * * *
tags.node = db1
command = /usr/local/bin/mount-snapshot

[copy]
parent_job = mount
timeout = 2h
command = /usr/local/bin/copy-snapshot

[unmount]
parent_job = copy
parent_on = always
shell = bash
command = echo "copy: $BELLWETHER_PARENT_RESULT"; /usr/local/bin/unmount-snapshot
END
    set_clock '2030-01-09 03:59:58'
    until_prints succeeded bellwether runs unmount
}
