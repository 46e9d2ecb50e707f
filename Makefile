# All commands for people and for CI. Each target installs what it needs: Debian packages, Python
# clients in target/venv, and an emulated machine in target/guest. `needs-GROUP` stands for a group of
# deploy/packages.sh. With INSTALL_PACKAGES=no, missing Debian packages are only named.

SHELL := /bin/bash
.DEFAULT_GOAL := help
# Two runs of apt would meet. Cargo uses all cores by itself.
.NOTPARALLEL:
CARGO ?= cargo
TARGET := $(or $(CARGO_TARGET_DIR),target)
# PROFILE=quick builds and tests with light optimisation.
PROFILE ?= dev
PROGRAMS = $(TARGET)/$(patsubst dev,debug,$(PROFILE))
# A debug build selects these packages or the whole workspace. Another choice changes the features of
# libraries, and compiles them again.
FEATURES := -p pontoon -p pontoon-features
BUILD = deploy/build/compile.sh program $(CARGO) build $(FEATURES) --profile $(PROFILE) --bin pontoon
# Builds a driver of the released program. With `-p pontoon`, the libraries have its features and are built once.
DRIVER = $(CARGO) build --release -p pontoon -p pontoon-benches -p pontoon-campaign --bin
# Tests at once. Many wait for a cluster for part of their time, and three for each core keep it busy.
SLOTS ?= $(shell echo $$((3 * $$(nproc))))
SUITES = CARGO="$(CARGO)" NEXTEST=$(NEXTEST) PROFILE=$(PROFILE) SLOTS=$(SLOTS) PONTOON_VENV="$(abspath $(VENV))" python3 -B tests/suites/commands.py
# Some shells export a NAME of their own.
NAME :=
# Tests run in other directories.
ifdef PONTOON_BIN
export override PONTOON_BIN := $(abspath $(PONTOON_BIN))
endif

# make splits paths at spaces, and some recipes delete directories.
ifneq ($(word 2,$(if $(filter-out help demo build quick needs-%,$(MAKECMDGOALS)),$(abspath $(TARGET)),$(TARGET))),)
$(error The path of the clone or of CARGO_TARGET_DIR has a space. Move it to a path without one)
endif

include tests/suites/tools.mk tests/suites/suites.mk tests/benches/benches.mk tests/qualify/builds.mk

.PHONY: help
help:
	@awk -F':.*## ' '/^##@/ {print substr($$0, 5)} NF > 1 && /^[a-z]/ {printf "  make %-10s %s\n", $$1, $$2}' Makefile

##@ Run

.PHONY: demo
demo: rust ## Builds Pontoon, and runs a guestbook and a container on this machine
	@deploy/build/compile.sh program && deploy/packages.sh build && deploy/packages.sh --ask demo
	@deploy/packages.sh demo & $(BUILD); built=$$?; wait $$! && exit $$built
	PONTOON=$(PROGRAMS)/pontoon examples/guestbook/demo.sh
	PONTOON=$(PROGRAMS)/pontoon examples/hello/demo.sh

.PHONY: build
build: rust needs-build ## Builds target/debug/pontoon
	@$(BUILD)

.PHONY: release
release: rust $(if $(filter program,$(or $(PARTS),program)),needs-build needs-order,needs-compiler) needs-release ## Builds the package and its install script in target/dist
	CARGO="$(CARGO)" deploy/release/build.sh $(TARGET)

##@ Test

.PHONY: quick
quick: rust needs-compiler ## Tests a few pure crates, without root. CRATES="api objects" chooses them
	$(CARGO) test $(FEATURES) $(addprefix -p pontoon-,$(or $(CRATES),scheduler lifecycle diagnosis)) --profile $(PROFILE) --lib -- $(TESTS)

.PHONY: test
test: rust needs-python ## Runs the crates' tests and the main stories, as root. TESTS=word chooses by name
	@$(SUITES) test

.PHONY: suite
suite: rust needs-python ## Lists the other suites. NAME=backups runs one, and ARGS="..." passes options
	@$(SUITES) suite

.PHONY: test-all
test-all: rust needs-python ## Runs all suites, which takes a day. It goes on where it was interrupted
	@$(SUITES) all

.PHONY: qualify
qualify: rust needs-python ## Takes a release through the campaigns, and writes the manual's results.
	@PYTHONPATH=tests/suites python3 -B tests/qualify/qualify.py

.PHONY: bench
bench: ## Measures speed and memory beside the peers. BENCH="writes --quick" measures a part
	$(MAKE) $(if $(filter-out crates mirror,$(BENCH_GROUPS)),bench-pontoon) $(addprefix bench-,$(filter crates mirror,$(BENCH_GROUPS)))

##@ Change

.PHONY: fix
fix: needs-build ## Formats the code, and applies the suggestions of clippy
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(CARGO) fmt --all

.PHONY: reference
reference: needs-build ## Writes the pages of docs/reference that follow from the code
	UPDATE=1 $(CARGO) test --workspace --bin pontoon reference::

.PHONY: docs
docs: needs-python $(TARGET)/mdbook/bin/mdbook ## Builds the manual into a site with search, and checks its links
	python3 -B docs/build_site.py $(TARGET)/mdbook/bin/mdbook $(TARGET)/site

.PHONY: verify
verify: lint deny test released-api ## Checks lints, licences, `make test`, the released API and rustdoc
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps

# `make help` does not show the rest.

# Add new Python files here. Tests need no types.
LINTED_PYTHON := docs/build_site.py examples/grpc tests/benches/layers tests/console/acting.py tests/console/levels.py tests/console/reading.py chaos/campaign/year tests/compat tests/compose/differential tests/compose/applications tests/differences tests/testdata/backups tests/testdata/broken_watch.py tests/failover tests/operators tests/suites tests/manual tests/qualify
TYPED_PYTHON := docs/build_site.py examples/grpc tests/benches/layers tests/compat/signatures.py tests/compat/released.py tests/compat/record.py tests/compat/rustdoc_json.py tests/compose/differential tests/compose/applications tests/differences tests/failover tests/operators tests/suites tests/manual tests/qualify
CLIPPY := clippy --workspace --all-targets -- -D warnings

# Checks format, lints and types, and changes nothing.
.PHONY: lint
lint: needs-build $(VENV)/.linters
	$(VENV)/bin/ruff check --no-cache $(LINTED_PYTHON)
	$(VENV)/bin/mypy --strict --cache-dir $(TARGET)/mypy --exclude /test_ $(TYPED_PYTHON)
	$(CARGO) fmt --all --check
	$(CARGO) $(CLIPPY)

# Checks the licences and sources of all libraries, and which crate uses which.
.PHONY: deny
deny: $(DENY)
	$(DENY) --locked check licenses bans sources

# Looks for libraries with known faults in the RustSec database.
.PHONY: advisories
advisories: $(DENY)
	$(DENY) --locked check advisories

# For .ci/run: the suites that fit before DEADLINE, in seconds since the epoch.
.PHONY: suites-until
suites-until: needs-python
	@$(SUITES) until $(DEADLINE)

# The program of `make release`, unpacked. Benchmarks and campaigns run this one.
.PHONY: program
program: needs-build needs-order
	CARGO="$(CARGO)" PARTS=program PACK=no deploy/release/build.sh $(TARGET)

# Builds a Debian package with systemd units, and the container image, in target/package.
.PHONY: package
package: needs-package program
	mkdir -p $(TARGET)/package
	PONTOON=$(abspath $(TARGET))/release/pontoon deploy/debian/build.sh $(TARGET)/package
	@if docker info >/dev/null 2>&1; then \
	  PONTOON=$(abspath $(TARGET))/release/pontoon deploy/container/build.sh; \
	else echo "Docker does not run here: the container image was not made"; fi

# Builds nginx, an API and PostgreSQL from Debian's packages into images, in target/images.
.PHONY: images
images:
	examples/shop/build.sh $(TARGET)/images

# Builds the console's terminal again, from Debian's node-xterm and esbuild.
.PHONY: xterm
xterm: needs-xterm
	crates/clients/console/assets/xterm/build.sh

# The packages of all tests that Cargo builds.
.PHONY: packages
packages: needs-stories

# It comes first, so that `sudo make test` without Rust leaves no target directory that only root can write.
.PHONY: rust
rust:
	@command -v $(firstword $(CARGO)) >/dev/null || { \
	  echo "$(firstword $(CARGO)) is not on the PATH. Pontoon needs Rust, from rustup."; \
	  [ -z "$$SUDO_USER" ] || echo 'To use that of your user: sudo env "PATH=$$PATH" "HOME=$$HOME" make $(MAKECMDGOALS)'; \
	  exit 1; } >&2

needs-%:
	@deploy/packages.sh $*
