# All commands for people and for CI. Each target installs what it needs: Debian packages, Python
# clients in target/venv, and an emulated machine in target/guest. `needs-GROUP` stands for a group of
# deploy/packages.sh. With INSTALL_PACKAGES=no, missing Debian packages are only named.

SHELL := /bin/bash
.DEFAULT_GOAL := help
CARGO ?= cargo
TARGET := $(or $(CARGO_TARGET_DIR),target)
VENV := $(TARGET)/venv
# An S3 server for tests: rclone 1.65 or later. RCLONE=PATH names one that is installed.
RCLONE ?= $(TARGET)/s3/bin/rclone
# KUBE=PATH names a kube-apiserver that is installed, and KUBE_ETCD=PATH an etcd 3.5.13 or later for its benchmark.
KUBE ?= $(TARGET)/kubernetes/bin/kube-apiserver
KUBE_ETCD ?= $(TARGET)/etcd/bin/etcd
# DOCKER_COMPOSE=PATH names a Docker Compose 5.5 that is installed.
DOCKER_COMPOSE ?= $(TARGET)/docker-compose/bin/docker-compose
# DENY=PATH names a cargo-deny that is installed.
DENY ?= $(TARGET)/deny/bin/cargo-deny
# SEMVER=PATH names a cargo-semver-checks that is installed.
SEMVER ?= $(TARGET)/semver/bin/cargo-semver-checks
# The machine's cargo-nextest, or one that is installed here.
NEXTEST ?= $(or $(shell command -v cargo-nextest),$(TARGET)/nextest-tool/bin/cargo-nextest)
# PROFILE=quick builds and tests with light optimisation.
PROFILE ?= dev
# Most tests wait more than they compute. .config/nextest.toml says how many slots each takes.
SLOTS ?= $(shell echo $$((3 * $$(nproc))))
# Always the whole workspace: another choice of packages changes the features of libraries, and builds them again.
RUN_TESTS = PONTOON_VENV=$(abspath $(VENV)) $(NEXTEST) nextest run --workspace --cargo-profile $(PROFILE)
# Drills that fill both cores for minutes. `make test` runs them only if TESTS names them.
LONG := binary(stories) & test(/^(backup_campaign|maintenance)::|sixty_readers|^killed_agent::.*(docker|containerd)/) | test(one_seed_gives_one_trace)
UML := $(TARGET)/uml
# User-mode Linux 6.1 keeps 2,696 bytes of FPU state (arch/x86/um/user-offsets.c). A host with more refuses them.
HAS_AMX = $(shell grep -s -m1 -o amx_tile /proc/cpuinfo)
# A run appends its name to the directory of logs. SLOWDOWN=3 suits a busy machine.
CHAOS_MIRROR = $(TARGET)/$(patsubst dev,debug,$(PROFILE))/chaos-mirror --kernel $(UML) --slowdown $(or $(SLOWDOWN),1) --out $(TARGET)/chaos/mirror
# It runs after the other tests, because three kernels with short time-outs need the cores.
SHORT_MIRROR := --seed 1 --kinds power-all-then-secondary,stale-primary,fail-flushes-secondary,kill-mirror-primary,switchover,resync-copying

.PHONY: help
help: ## Shows this list
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | awk -F':.*## ' '{printf "  make %-16s %s\n", $$1, $$2}'

.PHONY: demo
demo: needs-demo build ## Runs a guestbook on this machine and changes it, then a container from an image, then two nodes
	PONTOON=$(TARGET)/debug/pontoon examples/guestbook/demo.sh
	PONTOON=$(TARGET)/debug/pontoon examples/hello/demo.sh

.PHONY: images
images: ## Builds nginx, an API and PostgreSQL from Debian's packages into images, in target/images
	examples/shop/build.sh $(TARGET)/images

.PHONY: test
test: SLOWDOWN ?= 2
test: needs-test $(NEXTEST) ## Runs the tests: unit, property, scripted, and end to end with real clients. TESTS=word runs a part
	$(MAKE) clients images $(if $(TESTS),,$(UML)/linux) & $(CARGO) test --workspace --profile $(PROFILE) --no-run; built=$$?; wait $$! && exit $$built
	$(RUN_TESTS) --test-threads $(SLOTS) $(or $(TESTS),-E 'not ($(LONG))')
	$(if $(TESTS),,$(CARGO) test --workspace --profile $(PROFILE) --doc --quiet)
	$(if $(TESTS),,$(if $(HAS_AMX),@echo "NOT RUN: chaos-mirror. User-mode Linux 6.1 does not support CPUs with AMX" >&2,$(CHAOS_MIRROR)/short $(SHORT_MIRROR)))

.PHONY: test-long
test-long: ## Runs the long drills: backups under load, rolling upgrades, stalled readers and killed agents
	$(MAKE) test TESTS="-E '$(LONG)'"

# Cargo builds the program for `command_line`, its own test.
.PHONY: stories
stories: clients $(NEXTEST) ## Builds only the program and runs the end-to-end tests, as root. TESTS=tutorial:: runs a part
	$(RUN_TESTS) --test-threads $(SLOTS) --test stories --test command_line $(TESTS)

.PHONY: image-sharing
image-sharing: ## Checks that ten nodes take each layer from a registry once, as root
	PONTOON_SHARING_NODES=10 $(MAKE) stories TESTS=image_sharing::

.PHONY: test-crashes
test-crashes: ## Kills `pontoon dev` KILLS=50 times under writes, as root
	PONTOON_KILLS=$(or $(KILLS),50) $(MAKE) stories TESTS=crash::

.PHONY: test-all
test-all: test test-long test-crashes test-emulated compat upgrades sim ## Also runs the long drills, the suites in emulated machines, compat, upgrades and the simulation

.PHONY: test-emulated
test-emulated: needs-build needs-cluster needs-registry needs-engines guest $(NEXTEST) ## Runs the runtimes with cgroup v2, in emulated machines
	$(RUN_TESTS) --profile emulated --test process --test containerd
	@.ci/suites passed $@

.PHONY: test-guest
test-guest: needs-build needs-cluster needs-registry needs-engines guest ## Runs the whole suites of the runtimes with cgroup v2. CASES="limits:: stop::" runs a part
	PONTOON_GUEST_CASES="$(or $(CASES),all)" $(CARGO) test --workspace --test process --test containerd version_2 -- --nocapture

.PHONY: test-doors
test-doors: needs-cluster build clients ## Gives every port its largest inputs, and checks what they cost: some minutes, as root
	PONTOON_VENV=$(abspath $(VENV)) PONTOON_DOORS=$(or $(DOORS),all) $(CARGO) test --workspace --test stories doors:: -- --nocapture

.PHONY: test-authorities
test-authorities: needs-cluster build clients ## Replaces the certificate authorities while servers die, as root
	PONTOON_VENV=$(abspath $(VENV)) $(CARGO) test -p pontoon-tests --test authority_drills

.PHONY: test-encryption
test-encryption: needs-cluster guest build ## Captures what crosses between nodes that encrypt, in a guest with WireGuard: some minutes
	$(CARGO) test --workspace --test wireguard in_a_guest -- --nocapture

.PHONY: test-nfs
test-nfs: needs-demo build ## Mounts NFS shares in pods, in a user-mode Linux: some minutes
	PONTOON=$(TARGET)/debug/pontoon tests/guest/nfs.sh $(TARGET)/nfs

.PHONY: test-s3
test-s3: needs-build needs-cluster needs-engines $(RCLONE) ## Runs the tests of backups against a real S3 server
	PONTOON_RCLONE=$(abspath $(RCLONE)) $(CARGO) test --workspace --test s3

.PHONY: differences
differences: needs-node build clients ## Compares answers with those of the kube-apiserver at KUBE=PATH, as root. KINDS="Pod Job" compares a part
	@test -x "$(KUBE)" && command -v etcd >/dev/null || { echo "Set KUBE to the path of a kube-apiserver, and install etcd" >&2; exit 1; }
	unshare --net sh -c 'ip link set lo up && exec "$$@"' - \
	  $(VENV)/bin/python -B tests/differences/compare.py $(TARGET)/debug/pontoon $(KUBE) $(TARGET)/differences.jsonl $(KINDS)

COMPARED = --program $(or $(PONTOON_BIN),$(TARGET)/debug/pontoon) --compose $(DOCKER_COMPOSE) --out $(TARGET)/$@ $(ARGS)

.PHONY: test-compose
test-compose: needs-compose $(if $(PONTOON_BIN),,build) clients $(DOCKER_COMPOSE) ## Compares small compose files under Docker and Pontoon, as root. ARGS="--reuse names" runs a part
	$(VENV)/bin/python -B -m unittest discover -s tests/compose/differential
	$(VENV)/bin/python -B tests/compose/differential/main.py $(COMPARED)

.PHONY: test-compose-apps
test-compose-apps: needs-compose-apps $(if $(PONTOON_BIN),,build) clients $(DOCKER_COMPOSE) ## Takes real applications through an update, a reboot and a restore, as root. ARGS=--help lists the options
	PYTHONPATH=tests/compose/differential $(VENV)/bin/python -B tests/compose/applications/run.py $(COMPARED)

.PHONY: quick
quick: needs-compiler ## Gives a first test result without RocksDB or root. CRATES="api controllers" chooses the crates
	$(CARGO) test --lib $(addprefix -p pontoon-,$(or $(CRATES),scheduler lifecycle diagnosis))

.PHONY: test-unit
test-unit: needs-unit $(NEXTEST) ## Runs the tests of all crates that need no cluster
	$(RUN_TESTS) --test-threads $(SLOTS) --lib $(TESTS)

# Add new Python files here. Tests need no types.
LINTED_PYTHON := examples/grpc tests/benches/layers tests/console/acting.py tests/console/levels.py tests/console/reading.py chaos/campaign/year tests/compat tests/compose/differential tests/compose/applications tests/testdata/backups tests/testdata/broken_watch.py tests/failover
TYPED_PYTHON := examples/grpc tests/benches/layers tests/compat/signatures.py tests/compose/differential tests/compose/applications tests/failover
CLIPPY := clippy --workspace --all-targets -- -D warnings

.PHONY: lint
lint: needs-build $(VENV)/.ready ## Checks format, lints and types, and changes nothing
	$(VENV)/bin/ruff check --no-cache $(LINTED_PYTHON)
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy $(TYPED_PYTHON)
	$(CARGO) fmt --all --check
	$(CARGO) $(CLIPPY)

.PHONY: deny
deny: $(DENY) ## Checks the licences and sources of all libraries, and which crate uses which
	$(DENY) --locked check licenses bans sources

.PHONY: advisories
advisories: $(DENY) ## Looks for libraries with known faults in the RustSec database
	$(DENY) --locked check advisories

.PHONY: compat
compat: needs-build needs-python $(SEMVER) ## Holds the public API of all library crates against the commit RELEASED=61ecc64
	python3 -B -m unittest discover -s tests/compat
	$(CARGO) test --workspace --test cases released_callers::
	RUSTC_WORKSPACE_WRAPPER= CARGO="$(CARGO)" python3 -B tests/compat/check.py $(SEMVER) $(or $(RELEASED),61ecc64) $(TARGET)
	@$(if $(RELEASED),,.ci/suites passed $@)

.PHONY: verify
verify: lint deny test ## Checks format, lints, documentation and tests, and changes nothing
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps

.PHONY: reference
reference: needs-build ## Writes the pages of docs/reference that follow from the code
	UPDATE=1 $(CARGO) test --workspace --bin pontoon reference::

.PHONY: fix
fix: needs-build ## Formats the code, and applies the suggestions of clippy
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all

# The program of `make release`, unpacked. Benchmarks and campaigns run this one.
.PHONY: program
program: needs-build needs-order
	CARGO="$(CARGO)" PARTS=program PACK=no deploy/release/build.sh $(TARGET)

# Builds a driver of that program. With `-p pontoon`, the libraries have its features and are built once.
DRIVER = $(CARGO) build --release -p pontoon -p pontoon-benches -p pontoon-campaign --bin

# The groups `crates` and `mirror` have programs of their own. Options alone, such as --quick, name all groups.
BENCH_GROUPS = $(or $(filter-out --%,$(BENCH)),all crates mirror)
BENCH_PEER = $(if $(filter all kubernetes kubernetes-peer,$(BENCH_GROUPS)),$(KUBE) $(KUBE_ETCD))

.PHONY: bench
bench: ## Measures speed and memory (docs/reference/benchmarks.md). BENCH="writes --quick" measures a part
	$(MAKE) $(if $(filter-out crates mirror,$(BENCH_GROUPS)),bench-pontoon) $(addprefix bench-,$(filter crates mirror,$(BENCH_GROUPS)))

.PHONY: bench-pontoon
bench-pontoon: needs-bench clients $(if $(PONTOON),,program) $(BENCH_PEER) $(if $(findstring --guest,$(BENCH)),guest)
	$(DRIVER) bench-cluster --bin chaos-nodes
	$(if $(filter layers,$(BENCH)),python3 -B -m unittest discover -s tests/benches/layers)
	KUBE=$(abspath $(KUBE)) KUBE_ETCD=$(abspath $(KUBE_ETCD)) $(TARGET)/release/bench-cluster $(filter-out crates mirror,$(BENCH))

.PHONY: bench-crates
bench-crates: needs-build
	$(CARGO) bench $(addprefix -p pontoon-,agent dns gateway scheduler state) $(addprefix --bench ,signals queries requests throughput apply)

.PHONY: bench-mirror
bench-mirror: needs-compiler needs-node needs-guest $(UML)-bench/linux
	$(if $(HAS_AMX),$(error The group mirror needs a CPU without AMX, which user-mode Linux 6.1 does not support))
	$(CARGO) run --release -p pontoon-chaos-mirror -- --bench --kernel $(UML)-bench --out $(TARGET)/chaos/mirror/bench

$(UML)-bench/linux: chaos/mirror/kernel.sh
	chaos/mirror/kernel.sh $(@D) --bench

# The known faults are built in, but none is active. So `make seeded-bugs` needs no build of its own.
.PHONY: sim
sim: needs-build ## Runs simulated clusters with faults. SEEDS=10000 sets their number
	$(CARGO) run --profile sim -p pontoon-sim --features seeded-bugs -- --seeds $(or $(SEEDS),1000) --keep-going $(SIM)

.PHONY: seeded-bugs
seeded-bugs: needs-build ## Builds in known faults, one after the other: the simulation must find each
	$(CARGO) test --profile sim -p pontoon-sim --features seeded-bugs --test seeded_bugs

# libFuzzer on stable Rust: the flags count coverage, and --target keeps them from build scripts. The
# targets get the versions of the workspace's lock file.
FUZZ := crates/node/images/fuzz
FUZZED := $(abspath $(TARGET))/fuzz
COVERAGE := -Cpasses=sancov-module $(addprefix -Cllvm-args=-sanitizer-coverage-,level=4 inline-8bit-counters pc-table trace-compares)

PARSERS ?= body yaml protobuf patch query spdy cel schema token gateway routes neighbour

.PHONY: fuzz
fuzz: needs-build ## Fuzzes the parsers of the API and the network: each of PARSERS="body cel" for FUZZ_SECONDS=60
	RUSTC_WORKSPACE_WRAPPER=$(abspath chaos/fuzz/instrument.sh) $(CARGO) build -p pontoon-fuzz --features libfuzzer
	for parser in $(PARSERS); do \
	  PARSER=$$parser CORPUS=$(FUZZED)/corpus/$$parser $(TARGET)/debug/fuzz $(FUZZED)/corpus/$$parser -artifact_prefix=$(FUZZED)/$$parser- \
	    -max_total_time=$(or $(FUZZ_SECONDS),60) -max_len=16384 -timeout=20 -rss_limit_mb=1024 -verbosity=0 -print_final_stats=1 || exit; \
	done

.PHONY: fuzz-images
fuzz-images: needs-build ## Fuzzes the readers of images: each of READERS="layer archive manifest hosts" for FUZZ_SECONDS=60
	cp Cargo.lock $(FUZZ)/
	RUSTFLAGS="$(COVERAGE)" $(CARGO) build --manifest-path $(FUZZ)/Cargo.toml --target host-tuple --target-dir $(FUZZED)
	crates/node/images/tests/readers/seeds.sh $(FUZZED)/corpus
	for reader in $(or $(READERS),layer archive manifest hosts); do \
	  $(FUZZED)/$$(rustc --print host-tuple)/debug/$$reader $(FUZZED)/corpus/$$reader -artifact_prefix=$(FUZZED)/$$reader- \
	    -max_total_time=$(or $(FUZZ_SECONDS),60) -timeout=20 -rss_limit_mb=512 -verbosity=0 -print_final_stats=1 || exit; \
	done

# Campaigns test the program that PONTOON_BIN names, or else that of a release.
TESTED = $(if $(PONTOON_BIN),,program)

.PHONY: chaos
chaos: needs-build needs-chaos $(TESTED) ## Injects faults into five real servers for ten minutes, as root. CHAOS="--servers 3 --seconds 60 --some" changes the run
	$(DRIVER) chaos
	$(TARGET)/release/chaos $(or $(CHAOS),--servers 5 --seconds 600) --out $(TARGET)/chaos

.PHONY: chaos-nodes
chaos-nodes: needs-build needs-chaos $(TESTED) ## Breaks the machines of three real nodes for ten minutes, then their disks, as root. CHAOS="--seed 1 --faults power,cut" changes the run
	$(DRIVER) chaos-nodes
	$(TARGET)/release/chaos-nodes --out $(TARGET)/chaos $(CHAOS)
	$(TARGET)/release/chaos-nodes --out $(TARGET)/chaos $(CHAOS) disks

.PHONY: chaos-backups
chaos-backups: needs-build needs-cluster needs-databases ## Backs busy databases up under faults and checks each restore, as root. SEED=1 BACKUPS=100 change the run; FREEZE=no must find corruption
	PONTOON_SEED=$(SEED) PONTOON_FREEZE=$(FREEZE) PONTOON_BACKUPS=$(or $(BACKUPS),$(if $(filter no,$(FREEZE)),10,100)) \
	  $(CARGO) test --workspace --profile $(PROFILE) --test stories --test command_line backup_campaign:: -- --nocapture

.PHONY: chaos-year
chaos-year: needs-build needs-cluster needs-registry $(TESTED) ## Plays years of deploys, upgrades and faults on three machines, as root. SEED=1 STEPS=300 KINDS=drain,month change the run; STEPS=each plays each kind once
	$(DRIVER) chaos-year
	$(TARGET)/release/chaos-year --out $(TARGET)/chaos $(addprefix --seed=,$(SEED)) $(addprefix --kinds=,$(KINDS)) \
	  $(if $(filter each,$(STEPS)),--each,$(addprefix --steps=,$(STEPS)))

.PHONY: chaos-mirror
chaos-mirror: needs-compiler needs-node needs-guest $(UML)/linux ## Injects 300 faults into a replicated volume on three kernels, then finds three seeded bugs, as root. CHAOS="--seed 1 --copies 2" changes the run
	$(CARGO) build --profile $(PROFILE) -p pontoon-chaos-mirror
	$(CHAOS_MIRROR)/faults $(or $(CHAOS),--faults 300)
	$(CHAOS_MIRROR)/frozen-clock --frozen-clock --faults 4
	for bug in skipped-flush ignored-epoch early-drop; do $(CHAOS_MIRROR)/$$bug --bug $$bug || exit; done

$(UML)/linux: chaos/mirror/kernel.sh
	chaos/mirror/kernel.sh $(UML)

.PHONY: chaos-apps
chaos-apps: ## Breaks a site in four ways that no status shows, and checks `why`, as root
	$(MAKE) chaos-year STEPS=each KINDS=app-errors,deleted-service,blocking-policy,full-volume

.PHONY: power-cuts
power-cuts: needs-build needs-chaos $(TESTED) ## Cuts the power of three real servers as often as possible for ten minutes, as root
	$(DRIVER) chaos
	$(TARGET)/release/chaos --servers 3 --seconds 600 --dense --faults power-cut,power-cut-all --out $(TARGET)/chaos $(CHAOS)

# The old version has a target directory of its own, so that neither build replaces the other.
FROM ?= 61ecc64
OLD = $(abspath $(TARGET))/old

.PHONY: upgrades
upgrades: needs-build needs-cluster clients ## Upgrades a cluster under load from the commit FROM=61ecc64 and back, ROUNDS=20 times, and restores its backups, as root
	commit=$$(git rev-parse --verify "$(FROM)^{commit}") && $(MAKE) $(OLD)/pontoon-$$commit && \
	  PONTOON_VENV=$(abspath $(VENV)) PONTOON_OLD_BIN=$(OLD)/pontoon-$$commit PONTOON_ROUNDS=$(or $(ROUNDS),20) \
	  $(CARGO) test --workspace --test stories --test command_line upgrades:: -- --nocapture
	@$(if $(filter 61ecc64,$(FROM)),.ci/suites passed $@)

$(OLD)/pontoon-%:
	rm -rf $(OLD)/source && mkdir -p $(OLD)/source
	git archive $* | tar -xm -C $(OLD)/source
	$(CARGO) build --manifest-path $(OLD)/source/Cargo.toml --target-dir $(OLD) -p pontoon
	cp $(OLD)/debug/pontoon $@

.PHONY: xterm
xterm: needs-xterm ## Builds the console's terminal again, from Debian's node-xterm and esbuild
	crates/clients/console/assets/xterm/build.sh

.PHONY: build
build: needs-build ## Builds target/debug/pontoon
	$(CARGO) build -p pontoon

.PHONY: release
release: $(if $(filter program,$(or $(PARTS),program)),needs-build needs-order,needs-compiler) needs-release ## Builds what people download, in target/dist. ARCH=arm64 cross-builds; PARTS=client builds only the client
	CARGO="$(CARGO)" deploy/release/build.sh $(TARGET)

.PHONY: test-install
test-install: needs-fresh-machine $(if $(DIST),,release) guest $(TARGET)/fresh/disk ## Installs, serves HTTPS, reboots and uninstalls in an emulated Debian, as root. DIST=DIR takes a release that is built
	tests/install/run.sh $(TARGET)/guest/qemu $(TARGET)/fresh $(or $(DIST),$(TARGET)/dist)

.PHONY: test-failover
test-failover: needs-build needs-node needs-python images guest $(TARGET)/fresh/disk $(TESTED) ## Cuts the power of PostgreSQL's machine in a cluster of three emulated ones, as root
	TARGET=$(TARGET) python3 -B tests/failover/story.py

$(TARGET)/fresh/disk: tests/install/image.sh | needs-fresh-machine
	tests/install/image.sh $(TARGET)/fresh

.PHONY: package
package: needs-package program ## Builds a Debian package with systemd units, and the container image, in target/package
	mkdir -p $(TARGET)/package
	PONTOON=$(abspath $(TARGET))/release/pontoon deploy/debian/build.sh $(TARGET)/package
	@if docker info >/dev/null 2>&1; then \
	  PONTOON=$(abspath $(TARGET))/release/pontoon deploy/container/build.sh; \
	else echo "Docker does not run here: the container image was not made"; fi

# All that `make test` needs.
.PHONY: packages
packages: needs-test

needs-%:
	@deploy/packages.sh $*

# Two runs of apt would meet. Cargo uses all cores by itself.
.NOTPARALLEL:

.PHONY: guest
guest: $(TARGET)/guest/initramfs

$(TARGET)/guest/initramfs: tests/guest/build.sh tests/guest/init.sh | needs-guest
	tests/guest/build.sh $(TARGET)/guest

$(TARGET)/s3/bin/rclone:
	@command -v micromamba >/dev/null || { echo "Debian 12's rclone cannot serve S3: install micromamba, or set RCLONE to rclone 1.65 or later" >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/s3 --channel conda-forge rclone

$(TARGET)/kubernetes/bin/kube-apiserver:
	@command -v micromamba >/dev/null || { echo "Debian 12 has no kube-apiserver: install micromamba, or set KUBE" >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/kubernetes --channel conda-forge kubernetes-server=1.34

$(TARGET)/etcd/bin/etcd:
	tests/benches/fetch-etcd.sh $(TARGET)/etcd

$(TARGET)/docker-compose/bin/docker-compose:
	@command -v micromamba >/dev/null || { echo "Debian 12's Docker Compose is too old: install micromamba, or set DOCKER_COMPOSE" >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/docker-compose --channel conda-forge docker-compose=5.5

# conda-forge has it built. Compiling it takes some minutes.
$(TARGET)/deny/bin/cargo-deny: | needs-compiler
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/deny --channel conda-forge cargo-deny=0.19 2>/dev/null || \
	  $(CARGO) install --locked --debug --root $(TARGET)/deny cargo-deny@^0.19

$(TARGET)/nextest-tool/bin/cargo-nextest: | needs-compiler
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/nextest-tool --channel conda-forge cargo-nextest 2>/dev/null || \
	  $(CARGO) install --locked --debug --root $(TARGET)/nextest-tool cargo-nextest@0.9.132

# Unoptimised, it compiles in some minutes. A newer Rust may need a newer version, for rustdoc's format.
$(TARGET)/semver/bin/cargo-semver-checks:
	$(CARGO) install --locked --debug --root $(TARGET)/semver cargo-semver-checks@^0.51 \
	  --config 'profile.dev.package."*".opt-level=0' --config 'profile.dev.package."*".debug-assertions=false'

.PHONY: clients
clients: $(VENV)/.ready $(VENV)/bin/grpcurl

# Debian 12 has no grpcurl. Without micromamba, it is compiled in a version that Debian's Go can build.
# If both fail, only the story that needs it fails.
$(VENV)/bin/grpcurl: | $(VENV)/.ready needs-grpc
	-micromamba create --yes --quiet --prefix $(abspath $(TARGET))/grpcurl --channel conda-forge grpcurl=1.9 2>/dev/null || \
	  GOPATH=$(abspath $(TARGET))/grpcurl GOBIN= CGO_ENABLED=0 go install -modcacherw github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.8.9
	-cp $(TARGET)/grpcurl/bin/grpcurl $@

$(VENV)/.ready: tests/clients.txt tests/client-versions.txt | needs-python
	python3 -m venv $(VENV)
	$(VENV)/bin/pip install --quiet --requirement tests/clients.txt
	touch $@
