# Everything this project does, one word each.

PYTHON ?= python3
export PYTHON
# Tests start the same programs many hundred times: each is compiled once, and not at each start.
unexport PYTHONDONTWRITEBYTECODE

BIN := .venv/bin
RUN := .venv/.ready-to-run
DEV := .venv/.ready-to-develop
SETUP := tools/setup.sh
# Where Maven keeps what it fetches, and the checksums that it must have.
M2 ?= $(HOME)/.m2/repository
CHECKSUMS := $(CURDIR)/clients/java/checksums.txt
MVN := mvn --batch-mode --quiet --file clients/java/pom.xml
CORES := $(shell nproc)
# Tests wait more than they compute: more files than processors run at a time.
PARALLEL := $(BIN)/pytest --numprocesses $(shell expr 2 \* $(CORES) + 1) \
  --dist loadfile --no-loadscope-reorder
# These tests only compute: no clock and no other process decides their outcome.
PURE := tests/sim tests/core tests/stories tests/wire tests/commands tests/architecture
IDLE := nice -n 19
# pytest ends with 5 when ARGS choose no test of one part.
CHOSEN = $(if $(ARGS),$(ARGS) || test $$? = 5)

.DEFAULT_GOAL := help
.PHONY: help demo check form types fast setup test test-java test-pure test-real test-page page screenshots live live-long events-long soak fuzz chaos sim bench thousand lock lock-java fmt clients dist client-java client-cpp fuzz-java fuzz-cpp changelog-draft changelog clean

help:  ## list these words
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: $(RUN)  ## three real hosts, what is done to them, and their live page: ARGS="--open"
	@$(BIN)/supvisors demo $(ARGS)

check: $(DEV)  ## form, types and fast, side by side: about a minute
	@$(MAKE) --no-print-directory --jobs=2 --output-sync=target form types fast

form: $(DEV)  ## format and lint
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .

types: $(DEV)  ## strict types
	$(BIN)/mypy

fast: $(DEV)  ## architecture checks and all tests that start no supervisord
	$(PARALLEL) -q -m "not slow" $(ARGS)

setup:  ## install all that the tests need, side by side; `make test` does that by itself
	@$(MAKE) --no-print-directory --jobs=4 --output-sync=target \
	  setup-http setup-java setup-go setup-cpp setup-page setup-net setup-top setup-nats

setup-%:
	@sh $(SETUP) $*

setup-http: $(DEV)
	@sh $(SETUP) http
	@# once here, or every worker of a fresh clone would compile every test
	@test -d tests/live/__pycache__ || $(BIN)/pytest --collect-only --quiet >/dev/null || true

setup-java:
	@sh $(SETUP) java
	$(MVN) verify -DskipTests

test: setup  ## all tests, those with real supervisords and the examples included
	@$(MAKE) --no-print-directory --jobs=3 --keep-going --output-sync=target \
	  test-java test-pure test-real

# Compilers and pure tests take only the time that the others leave.
test-java:  ## a part of test: those of the Java client, which is built by then
	$(MVN) surefire:test

test-pure: $(DEV)  ## a part of test: the C++ builds, then the tests that only compute
	$(IDLE) $(BIN)/python -m tests.clients.builds
	$(IDLE) $(BIN)/pytest --numprocesses $(CORES) --dist worksteal --timeout 1800 $(PURE) $(CHOSEN)

test-real: $(DEV)  ## a part of test: those with real programs, sockets and files
	$(PARALLEL) $(addprefix --ignore=,$(PURE)) $(CHOSEN)

test-page: $(DEV)  ## only the tests of the page, in Chromium; LONG=1 takes the demo from a fresh clone
	@sh $(SETUP) page
	SUPVISORS_LIVE_LONG=$(LONG) $(PARALLEL) tests/page $(ARGS)

page:  ## put the sources in page/ in form, check them, and build the files that the door serves
	@sh $(SETUP) page
	cd page && npm run --silent fmt && npm run --silent check && npm run --silent build

screenshots: $(DEV)  ## take the pictures of the README from a running demo: two minutes
	@sh $(SETUP) page
	$(BIN)/python -m tools.screenshots

live: $(DEV)  ## only the tests with real supervisords: ARGS="-k reload"
	$(PARALLEL) tests/live $(ARGS)

live-long: $(DEV)  ## the tests of several hosts, as long as what is claimed of them takes
	@sh $(SETUP) net
	SUPVISORS_LIVE_LONG=1 $(BIN)/pytest tests/live tests/docs/test_operations.py \
		-k "cluster or netns or hub or fleet or playbook" $(ARGS)

events-long: $(DEV)  ## floods of 200,000 updates at readers that sleep; restarts and kills, 100 times
	SUPVISORS_EVENTS_LONG=1 $(BIN)/pytest tests/publisher/test_events.py tests/journal/test_killed.py $(ARGS)

soak: $(DEV)  ## readers that sleep in floods of 200,000 updates, all killed and restarted 100 times: 20 minutes
	@sh $(SETUP) go
	@sh $(SETUP) zmq41
	@sh $(SETUP) http
	SUPVISORS_SOAK=1 $(BIN)/pytest -rP tests/soak tests/live/test_synchronised.py \
	  tests/clients/test_five_hosts.py tests/sim/test_collapse.py tests/web/test_readers.py $(ARGS)

fuzz: $(DEV)  ## let any input come through every door: SECONDS=600, ARGS="--doors rules"
	$(BIN)/python -m tests.fuzz --seconds $(or $(SECONDS),60) $(ARGS)

clients: $(DEV)  ## build the clients of the other languages, test them, and all side by side
	@sh $(SETUP) cpp
	@sh $(SETUP) java
	$(MVN) verify
	$(BIN)/pytest tests/clients tests/docs/test_cpp_page.py $(ARGS)

client-java: $(DEV)  ## build and test the Java client: clients/java/target/*.jar
	@sh $(SETUP) java
	$(MVN) verify
	$(BIN)/pytest tests/clients/test_java.py $(ARGS)

fuzz-java:  ## feed the decoders of the Java client with any bytes, ten minutes for each dialect
	@sh $(SETUP) java
	JAZZER_FUZZ=1 $(MVN) test -Dtest='DecoderFuzzTest#dialect1'
	JAZZER_FUZZ=1 $(MVN) test -Dtest='DecoderFuzzTest#dialect2'

dist: $(DEV)  ## what a release consists of, in dist/: the wheel, what it runs with (SBOM), the jars
	@sh $(SETUP) java
	rm -rf dist
	$(BIN)/python -m pip wheel --quiet --no-deps --wheel-dir dist .
	$(BIN)/python tools/sbom.py dist/supvisors.cdx.json
	$(MVN) verify
	cd $(M2) && sha256sum --check --quiet --ignore-missing $(CHECKSUMS)
	cp clients/java/target/supvisors-client-*.jar dist/

client-cpp: $(DEV)  ## build and test the C++ client
	@sh $(SETUP) cpp
	$(BIN)/pytest tests/clients/test_cpp.py tests/docs/test_cpp_page.py $(ARGS)

fuzz-cpp:  ## feed the C++ client with any bytes, under clang's sanitizers: SECONDS=600
	@sh $(SETUP) cpp
	cmake -S clients/cpp -B build/cpp-fuzz -DCMAKE_CXX_COMPILER=clang++ -DSUPVISORS_EXAMPLES=OFF \
	  -DSUPVISORS_FUZZ=ON -DSUPVISORS_WERROR=ON -DSUPVISORS_SANITIZERS=address,undefined
	cmake --build build/cpp-fuzz
	$(PYTHON) clients/cpp/fuzz/seeds.py wire build/cpp-fuzz/corpus
	cd build/cpp-fuzz && fuzz/decode_fuzz -max_len=20000 -print_final_stats=1 \
	  -max_total_time=$(or $(SECONDS),60) corpus

chaos: $(DEV)  ## storms over five real hosts, and a check after each: SECONDS=600 SEED=1
	@sh $(SETUP) net
	$(BIN)/python -m tests.chaos --seconds $(or $(SECONDS),600) --seed $(or $(SEED),1) $(ARGS)

sim: $(DEV)  ## simulated systems, one for each seed: SEEDS=1000, or one of them: SEED=7 TRACE=1
	@$(BIN)/python -m tests.sim $(if $(SEED),--seed $(SEED) $(if $(TRACE),--trace),\
	  --seeds $(or $(SEEDS),100)) $(ARGS)

bench: $(DEV)  ## measure the numbers that the documentation quotes
	$(BIN)/python bench/run.py $(ARGS)

thousand: $(DEV)  ## 1,000 hosts over three NATS servers, and a star of 300: twelve minutes
	$(BIN)/python bench/thousand.py $(ARGS)

lock: $(DEV)  ## write requirements.lock: exact versions with hashes; newer ones with ARGS="--upgrade"
	$(BIN)/uv pip compile --quiet --universal --python-version 3.11 --generate-hashes \
	  --custom-compile-command "make lock" --extra all --output-file requirements.lock pyproject.toml $(ARGS)

lock-java:  ## write clients/java/checksums.txt: of all that Maven fetches for a build, which takes minutes
	@sh $(SETUP) java
	rm -rf build/m2
	$(MVN) -Dmaven.repo.local=$(CURDIR)/build/m2 clean verify -Dtest=JournalPositionTest
	cd build/m2 && find * -name '*.jar' -o -name '*.pom' | LC_ALL=C sort | xargs sha256sum > $(CHECKSUMS)

fmt: $(DEV)  ## put the sources into the form that `make check` asks for
	$(BIN)/python tools/command_methods.py
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

changelog-draft: $(DEV)  ## show what the fragments of changelog.d/ say together
	$(BIN)/towncrier build --draft

changelog: $(DEV)  ## move the fragments of changelog.d/ into CHANGELOG.md, for a release
	$(BIN)/towncrier build --yes

clean:  ## remove all that was made, .venv included
	rm -rf .venv .hypothesis .mypy_cache .pytest_cache .ruff_cache build dist page/node_modules
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

# Set-up runs once, and again when one of these changes. What runs is a part of what develops.
$(RUN): pyproject.toml $(SETUP)
	@sh $(SETUP) run
	@touch $@

$(DEV): pyproject.toml $(SETUP)
	@sh $(SETUP) dev
	@touch $(RUN) $@
