#!/bin/sh
# Runs the recipe "Single sign-on" of the manual with nginx, the real oauth2-proxy, and a mock OIDC
# provider. Needs root: in namespaces of its own, the paths, ports and host names of the recipe are
# free, and nothing outlives the test. PROGRAM may name a program that is built already.
set -eu
cd "$(dirname "$0")/.."

VERSION=v7.15.6
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools=$target/tmp/oauth2-proxy-$VERSION

if [ "${1:-}" != inside ]; then
    [ "$(id -u)" -eq 0 ] || { echo "sign-on: this test needs root" >&2; exit 1; }
    [ -x "$tools/oauth2-proxy" ] ||
        GOBIN=$tools go install "github.com/oauth2-proxy/oauth2-proxy/v7@$VERSION"
    [ -n "${PROGRAM:-}" ] || "${CARGO:-cargo}" build --locked
    PROGRAM=$(realpath "${PROGRAM:-$target/debug/bellwether}")
    # Without the environment, which may name an HTTP proxy or a token.
    exec env -i PATH="$PATH:/usr/sbin" PROGRAM="$PROGRAM" CARGO_TARGET_DIR="$target" \
        unshare --net --pid --fork --kill-child --mount-proc sh tests/sign-on.sh inside
fi

[ $$ -eq 1 ] || { echo "usage: sign-on.sh" >&2; exit 2; }
section=$(sed -n '/^### Single sign-on$/,/^### /p' docs/security.md)
site=https://ops.example.com
issuer=https://id.example.com
export BELLWETHER_ADDR=/run/bellwether/api.sock HOME=/run/test
export CURL_CA_BUNDLE=$HOME/tls.crt SSL_CERT_FILE=$HOME/tls.crt BELLWETHER_CA_FILE=$HOME/tls.crt

step() { echo "sign-on: $*"; }

fail() {
    echo "sign-on: FAILED: $*"
    tail -n 15 ./*.log reply
    exit 1
}

# block LANGUAGE: the first such block of the recipe.
block() { printf '%s\n' "$section" | sed -n "/^\`\`\`$1\$/,\$p" | sed '1d; /^```/,$d'; }

# soon COMMAND...: it succeeds within 30 seconds.
soon() {
    for _ in $(seq 150); do
        if "$@" >reply 2>&1; then return; fi
        sleep 0.2
    done
    fail "$*"
}

# request STATUS PATH [OPTION]...: with the cookies of the browser. The response is in `reply`.
request() {
    wanted=$1 path=$2
    shift 2
    status=$(curl -sSi -m 30 -b jar -c jar -o reply -w '%{http_code}' "$@" "$site$path") || :
    [ "$status" = "$wanted" ] || fail "$path has the status $status, not $wanted"
}

has() { grep -qF -- "$1" reply || fail "the response lacks $1"; }

# is NAME ROLE [OPTION]...: what the agent takes the browser for.
is() {
    caller="\"$1\",\"via\":\"proxy\",\"roles\":[{\"role\":\"$2\"}]"
    shift 2
    request 200 /cron/v1/whoami "$@"
    has "$caller"
}

base64url() { basenc --base64url -w 0 | tr -d =; }

# provide ADDRESS GROUP: from now on the provider names this person, at a login and at a refresh.
provide() {
    claims=$(jq -cjn --arg iss "$issuer" --arg email "$1" --arg group "$2" '{
        $iss, $email, aud: "bellwether", sub: "f81d4fae-7dec", email_verified: true,
        groups: ["all", $group], exp: (now + 3600 | floor)}' | base64url)
    signed=$(printf '{"alg":"RS256"}' | base64url).$claims
    signature=$(printf %s "$signed" | openssl dgst -sha256 -sign tls.key | base64url)
    jq -n --arg id_token "$signed.$signature" '{
        $id_token, access_token: "a", refresh_token: "r", token_type: "Bearer", expires_in: 3600
    }' >provider/token
}

# log_in ADDRESS GROUP: in a new browser.
log_in() {
    provide "$@"
    rm -f jar
    request 200 /cron/ui/ --location
    has "Location: $issuer/authorize"
    has '<html'
}

cookie() { awk '$6 == "_oauth2_proxy" { print $7 }' jar; }

prepare_host() {
    ip link set lo up
    mount -t tmpfs -o mode=755 tmpfs /run
    umask 022
    mkdir -p /run/bellwether "$HOME/provider"
    cd "$HOME"
    echo '127.0.0.1 localhost ops.example.com id.example.com' >hosts
    mount --bind hosts /etc/hosts
    openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=test \
        -addext 'subjectAltName = DNS:ops.example.com, DNS:id.example.com' \
        -addext 'basicConstraints = CA:FALSE' 2>/dev/null
}

start_agent() {
    (umask 077; "$PROGRAM" keygen token ci admin >tokens 2>token.txt)
    # The host need not have a user nginx.
    settings=$(block ini | sed 's/user:nginx/user:www-data/')
    printf '%s\n' "$settings" "socket = $BELLWETHER_ADDR" "token-file = $HOME/tokens" \
        'http-addr = 127.0.0.1:8080' >agent.conf
    "$PROGRAM" agent --config agent.conf --data-dir data >agent.log 2>&1 &
    soon "$PROGRAM" status --quiet
}

# The provider is a second server of nginx. It asks for no password, and signs with the key of TLS.
start_nginx() {
    jq -n --arg issuer "$issuer" '{
        $issuer, authorization_endpoint: "\($issuer)/authorize", jwks_uri: "\($issuer)/keys",
        token_endpoint: "\($issuer)/token"}' >provider/configuration
    modulus=$(openssl rsa -in tls.key -noout -modulus | cut -d = -f 2 | basenc -d --base16 |
        base64url)
    jq -n --arg n "$modulus" '{keys: [{kty: "RSA", e: "AQAB", $n}]}' >provider/keys
    cat >nginx.conf <<CONF
user www-data; pid $HOME/nginx.pid; events {}
http {
    access_log off; ssl_certificate tls.crt; ssl_certificate_key tls.key;
    $(printf "%s_temp_path $HOME/temp; " client_body proxy fastcgi uwsgi scgi)
    server {
        listen 443 ssl; server_name ops.example.com;
        $(block nginx)
    }
    server {
        listen 443 ssl; server_name id.example.com;
        root $HOME/provider; default_type application/json;
        rewrite ^/.well-known/openid-configuration\$ /configuration;
        location = /authorize { return 302 $site/oauth2/callback?code=c&state=\$arg_state; }
        location = /token {
            if (!-f \$request_filename) { return 400 '{"error": "invalid_grant"}'; }
            error_page 405 =200 /token;
        }
    }
}
CONF
    nginx -e "$HOME/nginx.log" -c "$HOME/nginx.conf"
}

# The environment overrides the file: a refresh is due after a second.
start_oauth2_proxy() {
    block toml >oauth2-proxy.cfg
    OAUTH2_PROXY_CLIENT_SECRET=secret OAUTH2_PROXY_COOKIE_SECRET=$(openssl rand -hex 16) \
        OAUTH2_PROXY_COOKIE_REFRESH=1s \
        "$tools/oauth2-proxy" --config oauth2-proxy.cfg >oauth2-proxy.log 2>&1 &
    soon curl -fsS http://127.0.0.1:4180/ping
    grep -q '^cookie_refresh = ' oauth2-proxy.cfg || fail "the recipe has no refresh"
}

prepare_host
start_agent
start_nginx
start_oauth2_proxy

step "a page leads through the login, and the agent learns the address and the groups"
log_in ann@example.com ops
is ann@example.com admin

step "the audit log has a change under that address"
request 201 /cron/v1/jobs -H "Origin: $site" -H 'Sec-Fetch-Site: same-origin' \
    -H 'Content-Type: application/json' \
    -d '{"name": "payroll", "schedule": "@manually", "command": "true"}'
is_audited() {
    "$PROGRAM" audit --user ann@example.com | grep 'ann@example.com via proxy  create  payroll'
}
soon is_audited

step "a role for an address applies, and forged headers have no effect"
log_in bob@example.com guests
is bob@example.com audit
set -- -H 'X-Remote-User: ann@example.com' -H 'X-Remote-Groups: ops' \
    -H 'X-Auth-Request-Email: ann@example.com' -H 'X-Auth-Request-Groups: ops'
is bob@example.com audit "$@"
rm jar
request 401 /cron/v1/whoami "$@"

step "a refresh reaches the browser, also with an error, and brings the current groups"
log_in ann@example.com ops
provide ann@example.com staff
for wanted in '200 /cron/v1/jobs' '404 /cron/v1/jobs/none'; do
    before=$(cookie)
    sleep 2
    request "${wanted% *}" "${wanted#* }"
    [ "$(cookie)" != "$before" ] || fail "the cookie is the same"
done
is ann@example.com read

step "after the provider has ended the sign-on, only pages lead to the login"
rm provider/token
sleep 2
for path in /cron/v1/whoami /cron/ready /cron/metrics; do
    request 401 "$path"
    has 'Content-Type: text/plain'
    if grep -qi '^Location:' reply; then fail "$path has a redirect"; fi
done
request 401 /cron/v1/jobs/payroll/run -X POST
for path in /cron/ /cron/ui/; do
    request 302 "$path"
    has "Location: /oauth2/start?rd=$path"
done
provide ann@example.com ops
request 200 /cron/ui/ --location
is ann@example.com admin

step "a command gets 401 there, even with a token that the agent's port accepts"
export BELLWETHER_TOKEN_FILE="$HOME/token"
(umask 077; grep -o 'bw_[[:alnum:]]*' token.txt >token)
soon "$PROGRAM" whoami --addr 127.0.0.1:8080
grep -qw ci reply || fail "the token is not used"
if "$PROGRAM" jobs --verbose --addr "$site/cron" >reply 2>&1; then fail "it has passed"; fi
has "a proxy responds with status 401"
step passed
