# The recipes of the suites in suites.toml. `make suite` sets their variables from ARGS.

SWEEP := python3 -B tests/suites/sweep.py
RUN_TESTS = PONTOON_VENV=$(abspath $(VENV)) $(SWEEP) $(NEXTEST) nextest run --workspace --cargo-profile $(PROFILE)
CARGO_TEST = $(SWEEP) $(CARGO) test --workspace --profile $(PROFILE)
DEBUG_PROGRAM = $(or $(PONTOON_BIN),$(PROGRAMS)/pontoon)
# Cargo builds the program for `command_line`, its own test.
STORIES = --test stories $(if $(PONTOON_BIN),,--test command_line)
# The newest release.
RELEASE := 57797c8
# Drills that fill both cores for minutes. Each is also in the suite of its subject.
LONG := binary(stories) & test(/(backup_campaign|maintenance)::|sixty_readers|killed_agent::.*(docker|containerd)/) | test(one_seed_gives_one_trace)
UML := $(TARGET)/uml
BUILD_MIRROR = $(CARGO) build $(FEATURES) -p pontoon-chaos-mirror --profile $(PROFILE) --bin chaos-mirror
# A run appends its name to the directory of logs. SLOWDOWN=3 suits a busy machine.
CHAOS_MIRROR = $(PROGRAMS)/chaos-mirror --kernel $(UML) --slowdown $(or $(SLOWDOWN),1) --out $(TARGET)/chaos/mirror
SHORT_MIRROR := --seed 1 --kinds power-all-then-secondary,stale-primary,fail-flushes-secondary,kill-mirror-primary,switchover,resync-copying,bad-sector-primary,short-outage

.PHONY: test-long
test-long:
	$(MAKE) test TESTS="-E '$(LONG)'"

.PHONY: stories
stories: needs-stories clients $(NEXTEST)
	$(RUN_TESTS) --test-threads $(SLOTS) $(STORIES) $(TESTS)

.PHONY: image-sharing
image-sharing:
	PONTOON_SHARING_NODES=10 $(MAKE) test TESTS=image_sharing::

.PHONY: test-crashes
test-crashes:
	PONTOON_KILLS=$(or $(KILLS),50) $(MAKE) test TESTS=servers::crash::

.PHONY: test-emulated
test-emulated: needs-build needs-cluster needs-registry needs-engines guest $(NEXTEST)
	$(RUN_TESTS) --profile emulated --test process --test containerd

.PHONY: test-guest
test-guest: needs-build needs-cluster needs-registry needs-engines guest
	PONTOON_GUEST_CASES="$(or $(CASES),all)" $(CARGO_TEST) --test process --test containerd version_2 -- --nocapture

.PHONY: test-doors
test-doors: needs-cluster build venv
	PONTOON_VENV=$(abspath $(VENV)) PONTOON_DOORS="$(or $(DOORS),all)" $(CARGO_TEST) --test stories doors:: -- --nocapture

.PHONY: test-authorities
test-authorities: needs-cluster build venv
	PONTOON_VENV=$(abspath $(VENV)) $(CARGO_TEST) --test authority_drills

.PHONY: test-memory
test-memory: needs-cluster build venv
	PONTOON_VENV=$(abspath $(VENV)) PONTOON_MEMORY_MIB=$(or $(MIB),512) $(CARGO_TEST) --test memory

.PHONY: test-encryption
test-encryption: needs-cluster guest build
	$(CARGO_TEST) --test wireguard in_a_guest -- --nocapture

.PHONY: test-nfs
test-nfs: needs-demo build
	PONTOON=$(DEBUG_PROGRAM) tests/guest/nfs.sh $(TARGET)/nfs

.PHONY: test-s3
test-s3: needs-build needs-cluster needs-engines $(RCLONE)
	PONTOON_RCLONE=$(abspath $(RCLONE)) $(CARGO_TEST) --test s3

.PHONY: differences
differences: needs-node needs-etcd build venv $(KUBE)
	unshare --net sh -c 'ip link set lo up && exec "$$@"' - \
	  $(VENV)/bin/python -B tests/differences/compare.py $(DEBUG_PROGRAM) $(KUBE) $(TARGET)/differences $(KINDS)

COMPARED = --program $(DEBUG_PROGRAM) --compose $(DOCKER_COMPOSE) --out $(TARGET)/$@ $(ARGS)

.PHONY: test-compose
test-compose: needs-compose $(if $(PONTOON_BIN),,build) venv $(DOCKER_COMPOSE)
	$(VENV)/bin/python -B -m unittest discover -s tests/compose/differential
	$(VENV)/bin/python -B tests/compose/differential/main.py $(COMPARED)

.PHONY: test-operators
test-operators: needs-operators $(if $(PONTOON_BIN),,build) core-clients micromamba
	PYTHONPATH=tests/compose/differential:tests/compose/applications $(VENV)/bin/python -B tests/operators/stories.py \
	  --program $(DEBUG_PROGRAM) --kubectl $(VENV)/bin/kubectl --out $(TARGET)/$@ $(ARGS)

.PHONY: test-manual
test-manual: export PYTHONPATH = tests/compose/differential
test-manual: needs-manual $(if $(PONTOON_BIN),,build) core-clients $(RCLONE)
	$(VENV)/bin/python -B -m unittest discover -s tests/manual
	$(VENV)/bin/python -B tests/manual/guides.py \
	  --program $(DEBUG_PROGRAM) --kubectl $(VENV)/bin/kubectl --rclone $(RCLONE) --out $(TARGET)/$@ $(ARGS)

.PHONY: test-compose-apps
test-compose-apps: needs-compose-apps $(if $(PONTOON_BIN),,build) venv $(DOCKER_COMPOSE)
	PYTHONPATH=tests/compose/differential $(VENV)/bin/python -B tests/compose/applications/run.py $(if $(UPSTREAM),--upstream="$(UPSTREAM)") $(COMPARED)

.PHONY: test-unit
test-unit: needs-unit $(NEXTEST)
	$(RUN_TESTS) --test-threads $(SLOTS) --lib $(TESTS)

.PHONY: released-api
released-api: needs-build needs-python
	python3 -B -m unittest discover -s tests/compat
	$(CARGO) test --workspace --quiet --test cases released_callers::
	CARGO="$(CARGO)" python3 -B tests/compat/released.py $(TARGET)

# UPDATE=1 writes tests/compat/released.json.xz again, from the commit.
.PHONY: compat
compat: needs-build needs-python $(SEMVER)
	python3 -B -m unittest discover -s tests/compat
	$(CARGO) test --workspace --quiet --test cases released_callers::
	CARGO="$(CARGO)" python3 -B tests/compat/check.py $(SEMVER) $(or $(RELEASED),$(RELEASE)) $(TARGET)

# The known faults are built in, but none is active. So `make seeded-bugs` needs no build of its own.
SIMULATOR := --profile sim -p pontoon-sim --features seeded-bugs

.PHONY: sim
sim: needs-build
	$(CARGO) run $(SIMULATOR) -- --seeds $(or $(SEEDS),1000) --keep-going $(SIM)

.PHONY: seeded-bugs
seeded-bugs: needs-build
	$(CARGO) test $(SIMULATOR) --test seeded_bugs -- --nocapture

# libFuzzer on stable Rust: the flags count coverage, and --target keeps them from build scripts. The
# targets get the versions of the workspace's lock file.
FUZZ := crates/node/images/fuzz
FUZZED := $(abspath $(TARGET))/fuzz
COVERAGE := -Cpasses=sancov-module $(addprefix -Cllvm-args=-sanitizer-coverage-,level=4 inline-8bit-counters pc-table trace-compares)

PARSERS ?= body yaml protobuf patch query spdy cel schema token gateway routes neighbour

.PHONY: fuzz
fuzz: needs-build
	RUSTC_WORKSPACE_WRAPPER=$(abspath chaos/fuzz/instrument.sh) $(CARGO) build $(FEATURES) -p pontoon-fuzz --features libfuzzer --bin fuzz
	for parser in $(PARSERS); do \
	  PARSER=$$parser CORPUS=$(FUZZED)/corpus/$$parser $(TARGET)/debug/fuzz $(FUZZED)/corpus/$$parser -artifact_prefix=$(FUZZED)/$$parser- \
	    -max_total_time=$(or $(FUZZ_SECONDS),60) -max_len=16384 -timeout=20 -rss_limit_mb=1024 -verbosity=0 -print_final_stats=1 || exit; \
	done

.PHONY: fuzz-images
fuzz-images: needs-build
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
chaos: needs-build needs-chaos $(TESTED)
	$(DRIVER) chaos
	$(TARGET)/release/chaos $(or $(CHAOS),--servers 5 --rounds 1) --out $(TARGET)/chaos

.PHONY: chaos-nodes
chaos-nodes: needs-build needs-chaos $(TESTED)
	$(DRIVER) chaos-nodes
	$(TARGET)/release/chaos-nodes --out $(TARGET)/chaos $(CHAOS)
	$(TARGET)/release/chaos-nodes --out $(TARGET)/chaos $(CHAOS) disks

.PHONY: chaos-backups
chaos-backups: needs-build needs-cluster needs-databases
	PONTOON_SEED=$(SEED) PONTOON_FREEZE=$(FREEZE) PONTOON_BACKUPS=$(or $(BACKUPS),$(if $(filter no,$(FREEZE)),10,100)) \
	  $(CARGO_TEST) $(STORIES) backup_campaign:: -- --nocapture

.PHONY: chaos-year
chaos-year: needs-build needs-cluster needs-registry $(TESTED)
	$(DRIVER) chaos-year
	$(TARGET)/release/chaos-year --out $(TARGET)/chaos $(addprefix --seed=,$(SEED)) $(addprefix --kinds=,$(KINDS)) \
	  $(if $(filter each,$(STEPS)),--each,$(addprefix --steps=,$(STEPS)))

.PHONY: chaos-mirror
chaos-mirror: needs-compiler needs-node needs-guest $(UML)/linux
	$(BUILD_MIRROR)
	$(CHAOS_MIRROR)/faults $(or $(CHAOS),--faults 300)
	for data in 200 2000; do $(CHAOS_MIRROR)/data-$$data --seed 1 --data $$data --faults 6 || exit; done
	$(CHAOS_MIRROR)/frozen-clock --frozen-clock --faults 4
	for bug in skipped-flush ignored-epoch early-drop; do $(CHAOS_MIRROR)/$$bug --bug $$bug || exit; done

.PHONY: chaos-mirror-short
chaos-mirror-short: SLOWDOWN ?= 2
chaos-mirror-short: needs-compiler needs-node needs-guest $(UML)/linux
	$(BUILD_MIRROR)
	$(CHAOS_MIRROR)/short $(SHORT_MIRROR)

$(UML)/linux: chaos/mirror/kernel.sh tests/guest/xstate.c | needs-compiler
	chaos/mirror/kernel.sh $(UML)

.PHONY: chaos-apps
chaos-apps:
	$(MAKE) chaos-year STEPS=each KINDS=app-errors,deleted-service,blocking-policy,full-volume

.PHONY: power-cuts
power-cuts: needs-build needs-chaos $(TESTED)
	$(DRIVER) chaos
	$(TARGET)/release/chaos --servers 3 --seconds 600 --dense --faults power-cut,power-cut-all --out $(TARGET)/chaos $(CHAOS)

# The old version has a target directory of its own, so that neither build replaces the other.
FROM ?= $(RELEASE)
OLD = $(abspath $(TARGET))/old
# Unless FROM names another commit, PONTOON_OLD_BIN=PATH names an old program that is built. So does
# RELEASE_BIN, which no other suite reads.
BUILT_OLD = $(and $(filter $(RELEASE),$(FROM)),$(or $(PONTOON_OLD_BIN),$(RELEASE_BIN)))
FROM_COMMIT = $(or $(shell git rev-parse --quiet --verify "$(FROM)^{commit}"),$(error This clone lacks the commit $(FROM): fetch the whole history))
OLD_PROGRAM = $(abspath $(or $(BUILT_OLD),$(OLD)/pontoon-$(FROM_COMMIT)))

.PHONY: upgrades
upgrades: needs-build needs-cluster venv
	$(MAKE) $(OLD_PROGRAM)
	PONTOON_VENV=$(abspath $(VENV)) PONTOON_OLD_BIN=$(OLD_PROGRAM) PONTOON_ROUNDS=$(or $(ROUNDS),20) \
	  $(CARGO_TEST) $(STORIES) upgrades:: -- --nocapture

$(OLD)/pontoon-%:
	rm -rf $(OLD)/source && mkdir -p $(OLD)/source
	git archive $* | tar -xm -C $(OLD)/source
	CARGO_INCREMENTAL=0 $(CARGO) build --manifest-path $(OLD)/source/Cargo.toml --target-dir $(OLD) -p pontoon
	cp $(OLD)/debug/pontoon $@

.PHONY: test-install
test-install: needs-fresh-machine $(if $(DIST),,release) guest $(TARGET)/fresh/disk $(TARGET)/fresh-13/disk
	printf '%s\n' fresh fresh-13 | xargs -P 2 -I MACHINE tests/install/run.sh $(TARGET)/guest/qemu $(TARGET)/MACHINE $(or $(DIST),$(TARGET)/dist)

.PHONY: test-failover
test-failover: needs-build needs-node needs-python images guest $(TARGET)/fresh/disk $(TESTED)
	TARGET=$(TARGET) python3 -B tests/failover/story.py

.PHONY: replica-drills
replica-drills: needs-build needs-node images guest $(TARGET)/fresh/disk $(TARGET)/drills/image.tar $(RCLONE) $(TESTED)
	$(MAKE) $(OLD_PROGRAM)
	for kernel in $(or $(KERNEL),6.1 6.12); do \
	  KERNEL=$$kernel TARGET=$(TARGET) RCLONE=$(abspath $(RCLONE)) PONTOON_OLD_BIN=$(OLD_PROGRAM) python3 -B tests/failover/drills.py $(DRILLS) || exit; \
	done

$(TARGET)/drills/image.tar: tests/failover/database.sh tests/failover/ticker.c | images
	tests/failover/database.sh $(TARGET)/images/db.tar $(@D)

$(TARGET)/fresh/disk: tests/install/image.sh | needs-fresh-machine
	tests/install/image.sh $(@D) 12

$(TARGET)/fresh-13/disk: tests/install/image.sh | needs-fresh-machine
	tests/install/image.sh $(@D) 13
