# shellcheck shell=bash
# A rolling restart of four web hosts, of which the second does not come up.

start() {
    program /usr/local/bin/restart-shop true
    # shellcheck disable=SC2016 # the job expands it
    program /usr/local/bin/check-shop \
        'test "$BELLWETHER_NODE_NAME" != web2 || { echo "port 443 is closed"; exit 1; }'
    echo 'notify-mail = ops@example.org' >/etc/bellwether/bellwether.conf
    leader web1 --tag role=web
    for name in web2 web3 web4; do
        worker "$name" --tag role=web
    done
    bellwether job apply -f - <<'END'
[restart]
schedule = 0 5 * * SUN
tags.role = web
rolling = 1
timeout = 5m
shell = bash
command = restart-shop && check-shop
END
}

repair_web2() {
    program /usr/local/bin/check-shop true
}
