# `make qualify` makes the first of these at once, and each of the others beside campaigns that do not need it.
.PHONY: qualify-packages qualify-drivers qualify-simulator
qualify-packages: $(addprefix needs-,build chaos cluster registry databases node fresh-machine bench) venv
	$(DRIVER) chaos --bin chaos-nodes --bin chaos-year --bin bench-cluster

qualify-drivers: $(UML)/linux guest $(TARGET)/fresh/disk $(TARGET)/fresh-13/disk
	$(CARGO) test --workspace --profile $(PROFILE) $(STORIES) --no-run
	$(BUILD_MIRROR)

qualify-simulator:
	$(CARGO) test $(SIMULATOR) --test seeded_bugs --no-run
