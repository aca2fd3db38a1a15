# Builds, tests and installs bellwether. Every variable can be set on the command line.
CARGO   ?= cargo
prefix  ?= /usr/local
bindir  ?= $(prefix)/bin
mandir  ?= $(prefix)/share/man
INSTALL ?= install
# Where cargo puts what it builds; the same variable that cargo reads.
CARGO_TARGET_DIR ?= target

.PHONY: all build release test test-quick test-as-user compat check lint audit run \
        bench fuzz fuzz-api client-test sim sim-figures soak install \
        install-files install-service deb rpm tar dist package-test vm-test vm-bench static image image-test setup \
        image-full arm64-test sign-on-test screenshot bench-dashboard manual clean

all: build

build:
	$(CARGO) build --locked

release:
	$(CARGO) build --locked --release

# Needs only Rust and a C compiler. A test that needs more is skipped until `make setup`.
test:
	CARGO="$(CARGO)" sh tests/run.sh

# Before each commit: the part of `make test` that takes little time. It says what it leaves out.
test-quick:
	CARGO="$(CARGO)" sh tests/quick.sh

# For root, after `make test`: what depends on the user, again as an ordinary one. Builds nothing.
test-as-user:
	CARGO_TARGET_DIR="$(CARGO_TARGET_DIR)" sh tests/as-user.sh

# Each is a row in tests/system/golden/baselines.rs. Only the newest runs beside this version.
NEWEST_RELEASE = 8f731b79
RELEASED ?= 8a78954 035225a 24e6d28 343e8b73 f2510e77 4e9bcdd8 b76bd521 841a7079 $(NEWEST_RELEASE)
compat:
	CARGO="$(CARGO)" sh tests/compat/programs.sh "$(abspath $(CARGO_TARGET_DIR))/released" \
		$(NEWEST_RELEASE) $(RELEASED)

# The linters. The rest of the code style is a test: tests/tidy.
check: lint
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --locked -- -D warnings
	CARGO="$(CARGO)" sh tests/audit.sh --offline

SCRIPTS = .ci/run $(wildcard examples/*.sh fuzz/*.sh tests/*.sh tests/*/*.sh packaging/*.sh \
          packaging/container/*.sh packaging/deb/post* packaging/deb/pre* packaging/notify/*) \
          tests/screenshot/work $(wildcard tests/system/manual/*.sh tests/system/manual/setups/*.sh)

# The configuration is for ESLint 6, which Debian has, to 8. Elsewhere, set ESLINT='npx eslint@8'.
# Only Debian's own node finds the modules of Debian's eslint without NODE_PATH.
ESLINT ?= $(firstword $(wildcard /usr/share/nodejs/eslint/bin/eslint.js) eslint)
lint:
	shellcheck $(SCRIPTS)
	NODE_PATH=/usr/share/nodejs $(ESLINT) --format unix ui

# The licences, sources and known vulnerabilities of the dependencies. Needs cargo-deny.
audit:
	CARGO="$(CARGO)" sh tests/audit.sh

# Installs the linters and the programs that some tests need. Without root, it names the packages.
setup:
	sh tests/setup.sh

# An agent in the foreground, with a job. examples/run.sh lists the variables, such as HTTP_ADDR.
run:
	$(CARGO) build --locked --profile quick
	@BELLWETHER="$(CARGO_TARGET_DIR)/quick/bellwether" exec sh examples/run.sh

bench:
	$(CARGO) bench --locked -p bellwether --bench agent
	$(CARGO) bench --locked -p bellwether-bench-cron

# The dashboard beside that of the newest release: the time until its first rows, and what ten tabs
# cost. The first run builds that release, unless BENCH_BASE names a program that is built already.
optimised = $(abspath $(CARGO_TARGET_DIR))/released/optimised-$(NEWEST_RELEASE)
bench-dashboard:
	$(if $(BENCH_BASE),,CARGO="$(CARGO)" sh tests/compat/optimised.sh $(NEWEST_RELEASE) "$(optimised)")
	BENCH_BASE="$(or $(BENCH_BASE),$(optimised))" \
		$(CARGO) test --locked --release -p bellwether --test system browser::cost:: -- \
		--ignored --nocapture --test-threads 1

# The picture of the dashboard in the README. It looks best with Debian's package fonts-inter.
screenshot: build
	sh tests/screenshot/run.sh "$(CARGO_TARGET_DIR)/debug/bellwether" docs/dashboard.png

# The guides and the man pages as a site that works offline. Needs mdBook and mandoc.
manual:
	sh packaging/manual.sh "$(CARGO_TARGET_DIR)/manual"
	@echo "open $(abspath $(CARGO_TARGET_DIR))/manual/index.html"

# Longer hunts than `make test` has time for. How long each may take, in seconds, and how far.
FUZZ_SECONDS ?= 60
FUZZ_TARGETS ?= $(basename $(notdir $(wildcard fuzz/fuzz_targets/*.rs)))
SEEDS        ?= 100000

# Every clock change of every zone against the oracle; each target from many seeds; and, where
# cargo-fuzz is installed, guided by coverage. That asks for a nightly compiler, or for a stable
# one that is told to be one. The parsers have no unsafe code, so a sanitizer would only cost time.
fuzz:
	CRON_ORACLE_ALL=1 CRON_ORACLE_SEED=$${CRON_ORACLE_SEED:-$$(date +%s)} \
		$(CARGO) test --locked --release --test parsers cron_oracle:: -- --nocapture
	TIMER_SEEDS=30 $(CARGO) test --locked --release --test parsers timer_oracle:: -- --nocapture
	BELLWETHER_FUZZ_SEEDS=$(SEEDS) $(CARGO) test --locked --release --test parsers fuzz::
	@if $(CARGO) fuzz --version >/dev/null 2>&1; then set -e; for target in $(FUZZ_TARGETS); do \
		mkdir -p fuzz/corpus/$$target; \
		RUSTC_BOOTSTRAP=1 $(CARGO) fuzz run --sanitizer none --codegen-units 16 $$target \
			fuzz/corpus/$$target tests/testdata/fuzz/$$target -- -max_total_time=$(FUZZ_SECONDS); \
	done; else echo "for fuzzing guided by coverage: cargo install cargo-fuzz" >&2; fi

# Requests made from GET /v1/openapi.json. Needs `pip install schemathesis`, best in a virtual
# environment; SCHEMATHESIS is the path of the program.
SCHEMATHESIS ?= schemathesis
fuzz-api: build
	BELLWETHER="$(abspath $(CARGO_TARGET_DIR))/debug/bellwether" SCHEMATHESIS="$(SCHEMATHESIS)" \
		SECONDS_MAX=$(FUZZ_SECONDS) unshare -rn sh fuzz/api.sh

# Clients that are generated from the same document, and a receiver that verifies signatures. Needs
# Java, and a PYTHON with `pip install -r tests/client/requirements.txt`.
PYTHON ?= python3
client-test: build
	BELLWETHER="$(abspath $(CARGO_TARGET_DIR))/debug/bellwether" PYTHON="$(PYTHON)" sh tests/client/run.sh

# The manual's single sign-on with the real oauth2-proxy. Needs root, nginx and Go. PROGRAM may name
# a program that is built already.
sign-on-test:
	CARGO="$(CARGO)" CARGO_TARGET_DIR="$(CARGO_TARGET_DIR)" sh tests/sign-on.sh

# Hunts with fresh seeds in all simulations for so long. HUNT_FROM=n names the first seed.
MINUTES ?= 10
sim:
	CARGO="$(CARGO)" sh tests/sim.sh $(MINUTES)

# What the simulations measure: FAILOVERS failovers, how many seeds each injected fault of consensus
# needs, and 100 deaths and an hour of peace among 1,000 nodes for each rate of loss.
FAILOVERS ?= 10000
sim-figures:
	SIM_FAILOVERS=$(FAILOVERS) SIM_HOURS=1 SIM_GATE=15 \
		$(CARGO) test --locked --release -p bellwether-consensus cluster::tests -- --include-ignored --nocapture
	GOSSIP_NODES=1000 GOSSIP_SEEDS=4 GOSSIP_MINUTES=60 \
		$(CARGO) test --locked --release -p bellwether-consensus mesh::gossip::tests::measure -- --nocapture

# Real agents that are killed, paused and partitioned for so long, with disks that fill up and
# launchers that stop. Needs user namespaces and iproute2. SURVIVAL_SEED=n repeats the faults.
SOAK_SECONDS ?= 600
soak:
	SOAK_SECONDS=$(SOAK_SECONDS) SURVIVAL_SEED=$${SURVIVAL_SEED:-$$(date +%s)} \
		$(CARGO) test --locked --test system soak::

# DESTDIR is put before every path, for packages.
install: release
	$(MAKE) --no-print-directory install-files

# `program` and its launcher are installed. `writer` is a program of the same version that runs here.
program ?= $(CARGO_TARGET_DIR)/release/bellwether
writer  ?= $(program)
datadir ?= $(prefix)/share
bashdir ?= $(datadir)/bash-completion/completions
zshdir  ?= $(datadir)/zsh/site-functions
fishdir ?= $(datadir)/fish/vendor_completions.d

install-files:
	$(INSTALL) -d "$(DESTDIR)$(bindir)" "$(DESTDIR)$(bashdir)" "$(DESTDIR)$(zshdir)" \
		"$(DESTDIR)$(fishdir)"
	$(INSTALL) -m 755 "$(program)" "$(DESTDIR)$(bindir)/bellwether"
	$(INSTALL) -m 755 "$(program)-launcher" "$(DESTDIR)$(bindir)/bellwether-launcher"
	for section in 1 5 8; do \
		$(INSTALL) -d "$(DESTDIR)$(mandir)/man$$section" && \
		$(INSTALL) -m 644 man/*.$$section "$(DESTDIR)$(mandir)/man$$section" || exit 1; \
	done
	"$(writer)" completion bash >"$(DESTDIR)$(bashdir)/bellwether"
	"$(writer)" completion zsh >"$(DESTDIR)$(zshdir)/_bellwether"
	"$(writer)" completion fish >"$(DESTDIR)$(fishdir)/bellwether.fish"

# What a service needs beside the program: units, users, configuration, and scripts for notices. It replaces the files of
# an earlier installation, but not a configuration.
sysconfdir  ?= /etc
unitdir     ?= $(prefix)/lib/systemd/system
sysusersdir ?= $(prefix)/lib/sysusers.d

install-service:
	$(INSTALL) -d "$(DESTDIR)$(sysconfdir)/bellwether" "$(DESTDIR)$(unitdir)" \
		"$(DESTDIR)$(sysusersdir)" "$(DESTDIR)$(sysconfdir)/needrestart/conf.d" \
		"$(DESTDIR)$(datadir)/bellwether/notify"
	$(INSTALL) -d "$(DESTDIR)$(sysconfdir)/bellwether/jobs.d" "$(DESTDIR)$(sysconfdir)/bellwether/cron.d"
	$(INSTALL) -m 755 packaging/notify/* "$(DESTDIR)$(datadir)/bellwether/notify"
	for unit in bellwether.service bellwether-launcher.service bellwether-backup.service \
		bellwether-backup.timer; do \
		sed "s|@bindir@|$(bindir)|" packaging/systemd/$$unit >"$(DESTDIR)$(unitdir)/$$unit" || exit 1; \
	done
	$(INSTALL) -m 644 packaging/systemd/sysusers.conf "$(DESTDIR)$(sysusersdir)/bellwether.conf"
	$(INSTALL) -m 644 packaging/needrestart.conf \
		"$(DESTDIR)$(sysconfdir)/needrestart/conf.d/bellwether.conf"
	$(INSTALL) -D -m 644 packaging/logcheck \
		"$(DESTDIR)$(sysconfdir)/logcheck/ignore.d.server/bellwether"
	cd "$(DESTDIR)$(sysconfdir)/bellwether" && { test -e launcher.conf || \
		$(INSTALL) -m 644 "$(CURDIR)/packaging/launcher.conf" launcher.conf; }
	$(INSTALL) -m 644 packaging/bellwether.conf packaging/launcher.conf \
		"$(DESTDIR)$(datadir)/bellwether"
	cd "$(DESTDIR)$(sysconfdir)/bellwether" && { test -e bellwether.conf -o -L bellwether.conf || \
		$(INSTALL) -m 644 "$(CURDIR)/packaging/bellwether.conf" bellwether.conf; }

# Packages for this machine in $(CARGO_TARGET_DIR)/packages, and those of a release in dist.
# packaging/build.sh lists the variables, such as SIGN_KEY.
deb rpm tar dist:
	sh packaging/build.sh $@

# Installs, upgrades and removes the packages in a bare Debian. Needs root, Debian's packages
# mmdebstrap, lintian, rpm, rpmlint, gpg, jq and mandoc, syft, mdBook, and a mirror of Debian.
package-test:
	sh tests/packages/run.sh

# The packages as services of a real systemd, in guests with Debian 12 and 13. Needs root, Debian's
# packages mmdebstrap, user-mode-linux and rpm, and a mirror of Debian. For one guest on one system:
# make vm-test GUESTS=units SUITES=trixie
vm-test:
	sh tests/guests/run.sh $(GUESTS)

# The packages for arm64 under an emulator. Needs root, qemu-user, and what `make dist` needs.
arm64-test:
	CARGO="$(CARGO)" sh tests/packages/arm64.sh

# In such guests: starts per second, the time to start a unit, and what a run writes to the disk.
vm-bench:
	SUITES=bookworm sh tests/guests/run.sh bench bench-units bench-small

# A program that needs no library of the system. Its encryption needs a C compiler for musl.
static_target ?= $(shell uname -m)-unknown-linux-musl
static:
	$(CARGO) build --locked --release --target $(static_target)

# An image with that program and the time zones. DOCKER is any program with docker's verbs.
DOCKER    ?= docker
image_dir  = $(CARGO_TARGET_DIR)/image
image: static
	rm -rf "$(image_dir)"
	mkdir -p "$(image_dir)/data"
	cp packaging/container/Dockerfile "$(image_dir)"
	cp "$(CARGO_TARGET_DIR)/$(static_target)/release/bellwether" "$(image_dir)"
	cp -RL /usr/share/zoneinfo "$(image_dir)/zoneinfo"
	rm -rf "$(image_dir)/zoneinfo/posix" "$(image_dir)/zoneinfo/right"
	$(DOCKER) build -t bellwether "$(image_dir)"

# An image that runs jobs. packaging/container/build.sh lists the variables, such as BASE.
image-full: $(if $(PROGRAM),,release)
	DOCKER="$(DOCKER)" CARGO_TARGET_DIR="$(CARGO_TARGET_DIR)" sh packaging/container/build.sh

image-test: image
	sh tests/packages/image.sh "$(DOCKER)" $(DOCKER_RUN_OPTIONS)

clean:
	$(CARGO) clean
