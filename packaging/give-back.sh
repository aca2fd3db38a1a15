#!/bin/sh
# The packages run this before their removal, while the agent still runs. It never fails, so that
# the package can always be removed.

warn() {
    printf 'bellwether: warning: %s\n' "$1" >&2
    shift
    printf '%s\n' "$@" >&2
}

command='bellwether migrate cron --all --uninstall'
if said=$($command --yes --addr /run/bellwether/api.sock 2>&1 </dev/null); then
    [ -z "$said" ] || printf '%s\n' "$said" >&2
else
    crontabs=$(grep -Rls -D skip '^#bellwether ' /etc/crontab /etc/cron.d /var/spool/cron)
    units=$(grep -s '^[[:space:]]*units[[:space:]]*=' /etc/bellwether/launcher.conf)
    if [ -n "$crontabs" ]; then
        warn "the lines that are still moved from these crontabs no longer run:" "$crontabs"
    fi
    if [ -n "$units" ]; then
        warn "no job starts these units of the policy any more:" "$units"
    fi
    if [ -n "$crontabs$units" ]; then
        warn "not everything could be given back to cron and systemd:" "$said" \
            "To finish that, install bellwether again and run: $command" \
            "On a worker, add --addr SERVER --node WORKER. See 'Remove' in install.md."
    fi
fi

files=$(find /etc/bellwether/jobs.d /etc/bellwether/cron.d -mindepth 1 -maxdepth 1 2>/dev/null)
if [ -n "$files" ]; then
    warn "the jobs of these files no longer run, unless a timer has taken over:" "$files"
fi
