# The recipes of `make bench`.

# The groups `crates` and `mirror` have programs of their own. Options alone, such as --quick, name all groups.
BENCH_GROUPS = $(or $(filter-out --%,$(BENCH)),all crates mirror)
BENCH_PEER = $(if $(filter all kubernetes kubernetes-peer,$(BENCH_GROUPS)),$(KUBE) $(KUBE_ETCD))

.PHONY: bench-pontoon
bench-pontoon: needs-bench venv $(if $(PONTOON),,program) $(BENCH_PEER) $(if $(findstring --guest,$(BENCH)),guest)
	$(DRIVER) bench-cluster --bin chaos-nodes
	$(if $(filter layers,$(BENCH)),python3 -B -m unittest discover -s tests/benches/layers)
	KUBE=$(abspath $(KUBE)) KUBE_ETCD=$(abspath $(KUBE_ETCD)) $(TARGET)/release/bench-cluster $(filter-out crates mirror,$(BENCH))

.PHONY: bench-crates
bench-crates: needs-build
	$(CARGO) bench $(addprefix -p pontoon-,agent dns gateway scheduler state) $(addprefix --bench ,signals queries requests throughput apply)

.PHONY: bench-mirror
bench-mirror: needs-compiler needs-node needs-guest $(UML)-bench/linux
	$(CARGO) run --release -p pontoon-chaos-mirror -- --bench --kernel $(UML)-bench --out $(TARGET)/chaos/mirror/bench

$(UML)-bench/linux: chaos/mirror/kernel.sh tests/guest/xstate.c | needs-compiler
	chaos/mirror/kernel.sh $(@D) --bench
