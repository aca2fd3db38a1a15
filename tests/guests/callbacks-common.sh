# shellcheck shell=bash
# Callbacks that wait during an upgrade. They are judged by what their receiver gets.

# start_receiver ADDRESS: notes each call that it accepts in /srv/calls. Until /srv/upgraded exists,
# it refuses the call `retried`, and keeps the call `open` waiting for its response.
start_receiver() {
    cat >/usr/local/bin/receiver <<'SCRIPT'
#!/usr/bin/perl
use IO::Socket::INET;
$SIG{CHLD} = 'IGNORE';
my $server = IO::Socket::INET->new(LocalAddr => $ARGV[0], Listen => 64) or die "$ARGV[0]: $!";
while (my $client = $server->accept) {
    next if fork;
    local $/ = "\r\n\r\n";
    my ($name) = <$client> =~ m{^POST /(\S+)};
    my $is_refused = $name eq 'retried' && !-e '/srv/upgraded';
    if ($name) {
        open my $file, '>>', $is_refused ? '/srv/refused' : '/srv/calls' or die $!;
        print $file "$name\n";
    }
    sleep 1 while $name eq 'open' && !-e '/srv/upgraded';
    my $status = $is_refused ? '503 Service Unavailable' : '200 OK';
    print $client "HTTP/1.1 $status\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    exit;
}
SCRIPT
    chmod 755 /usr/local/bin/receiver
    receiver=http://$1
    check "start the receiver" systemd-run --unit receiver receiver "$1"
    until_true 20 "it responds" curl -fs "$receiver"
}

at_in() { date -u -d "+$1 seconds" '+@at %FT%TZ'; }

# order NAME SECONDS RETRIES
order() {
    echo "$1" >>/srv/ordered
    check "the callback $1" bellwether api /v1/jobs -d "{\"name\": \"call-$1\",
        \"schedule\": \"$(at_in "$2")\", \"retries\": $3, \"ephemeral\": true, \"run_on\": \"any\",
        \"start_deadline\": \"10m\", \"executor\": \"http\",
        \"executor_config\": {\"method\": \"POST\", \"url\": \"$receiver/$1\", \"timeout\": \"900\"}}"
}

# order_callbacks ADDRESS SECONDS: one is open, one waits for its retry, one for tomorrow, and ten
# become due with this interval.
order_callbacks() {
    local number
    start_receiver "$1"
    order open 5 0
    order tomorrow 86400 0
    order retried 5 10
    until_true 30 "a call is open" grep -x open /srv/calls
    until_true 30 "a call is refused" grep -x retried /srv/refused
    for number in {10..1}; do
        order "due-$number" $((3 + number * $2)) 0
    done
}

has_no_callbacks() { bellwether api /v1/jobs >/run/jobs && ! grep '"call-' /run/jobs; }

each_callback_arrives_once() {
    step "each callback of the released version arrives once"
    check "none has come early" fails grep -x tomorrow /srv/calls
    check "move one" bellwether api PATCH /v1/jobs/call-tomorrow -d "{\"schedule\": \"$(at_in 3)\"}"
    touch /srv/upgraded
    # The longest backoff is five minutes, and a tenth of jitter.
    until_true 360 "all have succeeded" has_no_callbacks
    check "the receiver agrees" diff <(sort /srv/ordered) <(sort /srv/calls)
}
