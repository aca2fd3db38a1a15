# shellcheck shell=bash
# A failed backup, 45 callbacks that have failed, and 12 that wait for a retry.

# shellcheck source=/dev/null
. /stage/setups/callbacks-shop.sh

many_calls_fail() {
    local order
    program /usr/local/bin/backup 'echo "No space left on device"; exit 1'
    bellwether add backup '0 3 * * *' -- /usr/local/bin/backup
    bellwether run backup
    for order in {2001..2025}; do
        callback "shop-remind-$order" http://shop.example/500 '.retries = 0'
    done
    for order in {2026..2045}; do
        callback "shop-remind-$order" http://shop.example/410
    done
    for order in {2046..2057}; do
        callback "shop-mail-$order" http://mail.example/503 '.retry_backoff = "5m"'
    done
    until_prints true has 45 failed
    until_prints true has 12 retrying
}

# has COUNT STAGE
has() {
    bellwether api "/v1/jobs?kind=callback&stage=$2" | jq "length == $1"
}
