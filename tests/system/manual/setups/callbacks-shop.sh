# shellcheck shell=bash
# A shop that schedules reminders, and receives them at shop.example.

start() {
    echo '127.0.0.1 shop.example mail.example' >>/etc/hosts
    answer 200
    receiver
    (
        umask 077
        mkdir -p /var/lib/bellwether/secrets
        echo "whsec_$(head -c 32 /dev/urandom | base64)" >/var/lib/bellwether/secrets/shop-key
        bellwether keygen token shop write --jobs 'shop-*' --urls http://shop.example/ \
            >/etc/bellwether/tokens 2>/stage/token
    )
    TOKEN=$(grep -o 'bw_[A-Za-z0-9_-]*' /stage/token | head -n 1)
    export TOKEN
    printf '%s\n' 'token-file = /etc/bellwether/tokens' 'http-addr = 127.0.0.1:8080' \
        >/etc/bellwether/bellwether.conf
    alone db1
}

# answer STATUS: what the receiver responds, unless the path of a call is a status.
answer() {
    echo "$1" >/stage/status.new
    mv /stage/status.new /stage/status
}

# Serves port 80, and keeps the last request in /stage/request.
receiver() {
    cat >/stage/receiver.pl <<'END'
use IO::Socket::INET;
$SIG{PIPE} = 'IGNORE';
my $port = IO::Socket::INET->new(LocalAddr => '127.0.0.1:80', Listen => 128) or die $!;
print STDERR "listening\n";
while (my $call = $port->accept) {
    my $head = do { local $/ = "\r\n\r\n"; <$call> };
    read $call, my $body, $head =~ /^content-length: (\d+)/im ? $1 : 0;
    open my $file, '>', '/stage/request.new' or die $!;
    print $file $head =~ tr/\r//dr, $body, "\n";
    close $file;
    rename '/stage/request.new', '/stage/request';
    my $status = $head =~ m{^\w+ /(\d+) } ? $1 : 0 + `cat /stage/status`;
    print $call "HTTP/1.1 $status \r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
}
END
    setsid perl /stage/receiver.pl </dev/null >/stage/receiver.log 2>&1 &
    until_prints listening cat /stage/receiver.log
}

ten_minutes_later() {
    stop db1
    set_clock "${at:?}"
    resume db1
    until_prints "Stage: succeeded" bellwether why shop-remind-1042
}

request() {
    cat /stage/request
}

# callback NAME URL [JQ]: stores the job of the page for this second, as the filter changes it.
callback() {
    jq -n --arg name "$1" --arg url "$2" --arg at "@at $(date -u +%FT%TZ)" '{
        name: $name, schedule: $at, ephemeral: true, run_on: "any", retries: 35, idempotent: true,
        start_deadline: "10m", timeout: "2m", executor: "http", executor_config: {
            method: "POST", url: $url, body: "{\"order\": \($name[-4:])}",
            headers: "[\"Content-Type: application/json\"]", finalCode: "410", redirects: "false"}
        } | '"${3:-.}" |
        curl -fsS --unix-socket /run/bellwether/api.sock http://localhost/v1/jobs -d @- >/dev/null
}

signed_call() {
    callback shop-remind-1041 http://shop.example/remind \
        '.secrets = {"shop-key": "env:WEBHOOK_SIGNING_KEY"}'
    until_prints "Stage: succeeded" bellwether why shop-remind-1041
}

another_reminder() {
    callback shop-remind-1043 http://shop.example/remind '.schedule = "@at 2030-01-08T09:30:00Z"'
}

# The long backoff keeps the call from its first retry.
shop_is_down() {
    answer 503
    callback shop-remind-1044 http://shop.example/remind '.retry_backoff = "5m"'
    until_prints 'it is retried at' bellwether why shop-remind-1044
}
