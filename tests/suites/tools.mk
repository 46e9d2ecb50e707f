# The programs that tests need beyond Debian's packages, and how they get into the target directory.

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

# The suite `operators` packs Argo CD into an image, and keeps the layers in the target directory.
.PHONY: micromamba
micromamba:
	@command -v micromamba >/dev/null || { echo "Debian 12 has no Argo CD: install micromamba" >&2; exit 1; }

# conda-forge has it built. Compiling it takes some minutes.
$(TARGET)/deny/bin/cargo-deny: | needs-compiler
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/deny --channel conda-forge cargo-deny=0.19 2>/dev/null || \
	  $(CARGO) install --locked --debug --root $(TARGET)/deny cargo-deny@^0.19

$(TARGET)/mdbook/bin/mdbook: | needs-compiler
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/mdbook --channel conda-forge mdbook=0.5 2>/dev/null || \
	  $(CARGO) install --locked --debug --root $(TARGET)/mdbook mdbook@^0.5

# Without its updater, which brings a TLS stack, and without debug information, it compiles much faster.
$(TARGET)/nextest-tool/bin/cargo-nextest: | needs-compiler
	micromamba create --yes --quiet --prefix $(abspath $(TARGET))/nextest-tool --channel conda-forge cargo-nextest 2>/dev/null || \
	  $(CARGO) install --locked --debug --root $(TARGET)/nextest-tool cargo-nextest@0.9.132 --no-default-features \
	    --config profile.dev.debug=false --config profile.dev.debug-assertions=false

# Unoptimised, it compiles in some minutes. A newer Rust may need a newer version, for rustdoc's format.
$(TARGET)/semver/bin/cargo-semver-checks:
	$(CARGO) install --locked --debug --root $(TARGET)/semver cargo-semver-checks@^0.52 \
	  --config 'profile.dev.package."*".opt-level=0' --config 'profile.dev.package."*".debug-assertions=false'

.PHONY: nextest core-clients venv selenium grpcurl clients
nextest: $(NEXTEST)
core-clients: $(VENV)/.core
venv: $(VENV)/.clients
selenium: $(VENV)/.browser
grpcurl: $(VENV)/bin/grpcurl
clients: venv selenium grpcurl

# Debian 12 has no grpcurl. Without micromamba, it is compiled in a version that Debian's Go can build.
# If both fail, only the story that needs it fails.
$(VENV)/bin/grpcurl: | venv needs-grpc
	-micromamba create --yes --quiet --prefix $(abspath $(TARGET))/grpcurl --channel conda-forge grpcurl=1.9 2>/dev/null || \
	  GOPATH=$(abspath $(TARGET))/grpcurl GOBIN= CGO_ENABLED=0 go install -modcacherw github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.8.9
	-cp $(TARGET)/grpcurl/bin/grpcurl $@

$(VENV)/.clients: tests/requirements/core.txt
$(addprefix $(VENV)/.,core clients browser linters): $(VENV)/.%: tests/requirements/%.txt tests/requirements/versions.txt | needs-python
	[ -x $(VENV)/bin/pip ] || python3 -m venv $(VENV)
	$(VENV)/bin/pip install --quiet --requirement $<
	touch $@
