# Made by packaging/build.sh over the tree in %%{stage}, the same that the Debian package has.
Name: bellwether
Version: %{version}
Release: 1
Summary: Distributed cron daemon that reports failed and missed runs
License: MIT
Packager: %{maintainer}
Requires: systemd, tzdata
Recommends: curl

# The program is built and stripped already.
%global debug_package %{nil}
%global _build_id_links none
%global __os_install_post %{nil}
%global launcher bellwether-launcher.service
%global agent bellwether.service
%global settings /etc/bellwether/bellwether.conf /etc/bellwether/launcher.conf

%description
bellwether runs commands on schedule, on one server or on a cluster. Each start
is written to disk before its process exists, and each due time has a recorded
outcome, even if the daemon or the server crashes.

It needs no database, and offers the REST API of Dkron 0.7.2. It runs beside
cron and leaves the crontabs alone.

%install
cp -a %{stage}/. %{buildroot}

%pre
# The files of the package may belong to these users.
systemd-sysusers --replace=/usr/lib/sysusers.d/bellwether.conf - <<'END'
%(cat %{source}/packaging/systemd/sysusers.conf)
END
# Up to 0.5.0 an erase has renamed a changed policy, and up to 0.4.0 also changed settings. The data
# that it has left needs them. A file that was put there since then goes first.
for file in %{settings}; do
    if [ $1 -eq 1 ] && [ -e $file.rpmsave ] && [ ! -e $file ]; then
        mv $file.rpmsave $file.rpmrestore
    fi
done

%post
for file in %{settings}; do
    if [ -e $file.rpmrestore ]; then
        mv -f $file.rpmrestore $file
        echo "bellwether: $file is restored from the last installation" >&2
    fi
done
file=/etc/bellwether/launcher.conf
if [ $1 -eq 1 ] && [ ! -e $file ] && [ ! -L $file ]; then
    install -m 644 /usr/share/bellwether/launcher.conf $file
fi
file=/etc/bellwether/bellwether.conf
if [ ! -e $file ] && [ ! -L $file ]; then
    install -m 640 -g bellwether /usr/share/bellwether/bellwether.conf $file
    if ! command -v sendmail >/dev/null; then
        printf '%%s\n' "bellwether: nobody is notified when a job fails: this host has no sendmail." \
            "Install a mail server, or name a recipient in $file." >&2
    fi
fi
if [ $1 -eq 1 ]; then
    # The presets of the system decide whether the units are enabled.
    systemctl --no-reload preset %{launcher} %{agent} || :
fi

%preun
if [ $1 -eq 0 ]; then
    /usr/share/bellwether/give-back || :
fi
if [ $1 -eq 0 ] && [ -d /run/systemd/system ]; then
    # The agent first: the launcher then remembers how its jobs ended.
    systemctl --no-reload disable --now %{agent} || :
    systemctl --no-reload disable --now %{launcher} || :
elif [ $1 -eq 0 ]; then
    systemctl --no-reload disable %{agent} %{launcher} || :
fi

%postun
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
fi

%posttrans
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || :
    # The launcher executes its new version and keeps the jobs that run.
    systemctl try-reload-or-restart %{launcher} || :
    # An error in the policy is shown, but does not keep the agent from starting.
    if systemctl --quiet is-active %{agent} && ! timeout 60 bellwether check-config >/dev/null &&
        ! timeout 60 bellwether check-config /etc/bellwether/bellwether.conf >/dev/null 2>&1; then
        echo "bellwether: the old agent runs until you correct this and restart it" >&2
    else
        systemctl try-restart %{agent} || :
    fi
fi

%files
%dir /usr/share/licenses/bellwether
%license /usr/share/licenses/bellwether/LICENSE
%doc /usr/share/doc/bellwether
%dir /etc/bellwether
%dir /etc/bellwether/jobs.d
%dir /etc/bellwether/cron.d
# Without these lines, an upgrade from a version that has the files would rename them to .rpmsave.
%ghost %attr(640, root, bellwether) %config(noreplace) /etc/bellwether/bellwether.conf
%ghost %attr(644, root, root) %config(noreplace) /etc/bellwether/launcher.conf
%ghost %attr(644, root, root) %config(noreplace) /etc/bellwether/defaults.conf
%config(noreplace) /etc/logcheck/ignore.d.server/bellwether
%config(noreplace) /etc/needrestart/conf.d/bellwether.conf
/usr/bin/bellwether
/usr/bin/bellwether-launcher
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/share/bellwether
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
/usr/share/man/man*/*

%changelog
* %(LC_ALL=C date -u -d "@$SOURCE_DATE_EPOCH" "+%%a %%b %%d %%Y") %{maintainer} - %{version}-1
- Version %{version}; the file changelog.gz says what is new.
