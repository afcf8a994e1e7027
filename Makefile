# Run `make help` for a list of the targets.

PYTHON ?= python$(file < .python-version)
export PYTHON
# The package is built for the Python that Debian's supervisord runs on.
DEBIAN_PYTHON := /usr/bin/python3
# The releases on which `make test-package` tests it: Debian 12 and 13.
DEBIAN ?= bookworm trixie
# `make live-long` and `make soak` multiply their repetitions and durations by this whole number.
SCALE ?= 1
# With SHARD=2/3, `make test-extra` and `make test-supervisor-4.2` run the second third of their tests.
SHARD ?= 1/1
# The tests start the same programs hundreds of times, so let Python cache their bytecode.
unexport PYTHONDONTWRITEBYTECODE

BIN := .venv/bin
RUN := .venv/.ready-to-run
DEV := .venv/.ready-to-develop
OLDEST_SUPERVISOR := 4.2.5
VENV_4_2 := build/venv-supervisor-4.2
VENV_DEBIAN := build/venv-debian
SETUP := tools/setup.sh
# Maven's download cache, and the expected checksums of the downloads.
# Maven ignores $HOME, which GitHub changes in a container.
M2 ?= $(shell getent passwd $$(id -u) | cut -d: -f6)/.m2/repository
CHECKSUMS := $(CURDIR)/clients/java/checksums.txt
MVN := mvn --batch-mode --quiet --file clients/java/pom.xml
CORES := $(shell nproc)
TEST := $(BIN)/python -m tests.support.runner

.DEFAULT_GOAL := help
.PHONY: help demo lint check test test-all fmt ui docs sim deb clean test-extra record-durations test-debian-python test-supervisor-4.2 test-package drill drill-deploy drill-ansible smoke-conda coverage live-long soak fuzz fuzz-clients chaos chaos-operator model bench bench-failover bench-programs thousand dist audit lock state-sample lock-java screenshots lint-workflows setup

##@ Everyday targets:

help:  ## list the targets
	@awk -F ':.*## ' '/^##@/ { print substr($$0, 5) } \
	  /^[a-z0-9.-]+:.*## / { printf "  make %-19s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: $(RUN)  ## start a demo cluster of three hosts with its web UI: ARGS="--open"
	@$(BIN)/supvisors demo $(ARGS)

lint: $(DEV)  ## check the formatting, and run ruff and mypy
	@status=0; for tool in "ruff format --check ." "ruff check ." mypy; do \
	  echo "$$tool"; $(BIN)/$$tool || status=1; done; exit $$status

# These tests rarely wait, so more workers than cores would only repeat the collection.
check: lint  ## run lint and the fast tests, which start no supervisord (90 seconds)
	@$(TEST) --suite main --logs build/test-logs/check --ignore tests/integration \
	  --numprocesses $(CORES) $(ARGS)

test: setup-main  ## run the fast tests and an end-to-end test of each component
	@$(TEST) --suite main $(ARGS)

test-all: setup  ## run both suites of tests (30 to 60 minutes), or some: ARGS="tests/integration -k reload"
	@$(TEST) $(ARGS)

fmt: $(DEV)  ## regenerate code, format the sources and apply the linter's fixes
	$(BIN)/python tools/command_index.py
	$(BIN)/python tools/command_methods.py
	$(BIN)/python tools/api_reference.py
	$(BIN)/python tools/command_reference.py
	$(BIN)/python tools/option_reference.py
	$(BIN)/python tools/python_reference.py
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

ui: $(RUN)  ## format, check and build the web UI from the sources in ui/
	@sh $(SETUP) ui
	cd ui && npm run --silent fmt && npm run --silent check && npm run --silent build

docs: $(DEV)  ## build the documentation site in build/docs; a broken link is an error
	$(BIN)/mkdocs build

sim: $(DEV)  ## simulate clusters and list failures by property: SEEDS=300, or one seed: SEED=7 TRACE=1
	@$(BIN)/python -m tests.simulation $(if $(SEED),--seed $(SEED) $(if $(TRACE),--trace),\
	  --seeds $(or $(SEEDS),100)) $(ARGS)

deb:  ## build the Debian package in dist/ (needs Debian and python3-venv, but not root)
	@$(DEBIAN_PYTHON) -I tools/build_deb.py

clean:  ## remove all generated files, including .venv
	rm -rf .venv .hypothesis .mypy_cache .pytest_cache .ruff_cache build dist ui/node_modules
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

##@ More tests:

test-extra: setup  ## run only the tests that test-all adds to test
	@$(TEST) --suite extra --shard $(SHARD) $(ARGS)

# The files that take less than two seconds are left out.
record-durations:  ## save the times of the last complete test-extra, which order and divide later runs
	awk '/^[0-9]/ && $$1 >= 2 { printf "%.0f %s\n", $$1, $$2 }' build/test-logs/extra/durations.txt \
	  > build/durations.txt
	LC_ALL=C sort -k 2 build/durations.txt > tests/support/runner/durations.txt

test-debian-python: $(VENV_DEBIAN)/.ready  ## run the plugin's tests and a failover on Debian's Python, with Supervisor 4.2.5
	@SUPVISORS_EXPECTED_SUPERVISOR=$(OLDEST_SUPERVISOR) $(VENV_DEBIAN)/bin/python -m tests.support.runner \
	  --logs build/test-logs/debian-python $(or $(ARGS),tests/unit/plugin tests/integration/plugin \
	    tests/integration/setup/test_python_builds.py tests/integration/failover/test_failover_rule.py)

test-supervisor-4.2: $(VENV_4_2)/.ready setup  ## run the tests with real supervisords on Supervisor 4.2.5
	@SUPVISORS_EXPECTED_SUPERVISOR=$(OLDEST_SUPERVISOR) $(VENV_4_2)/bin/python -m tests.support.runner \
	  --logs build/test-logs/supervisor-4.2 --shard $(SHARD) \
	  $(or $(ARGS),tests/unit/plugin tests/unit/cli tests/unit/supervisorctl tests/integration \
	    --ignore tests/integration/clients --ignore tests/integration/ui)

test-package: $(addprefix test-package-,$(DEBIAN))  ## test the release files and the tutorial on private Debian 12 and 13 hosts (needs root): DEBIAN=trixie

# The tests that do not depend on the Debian release run only with the first one.
test-package-%: $(DEV) setup-net setup-package dist
	SUPVISORS_DEBIAN=$* $(BIN)/python -m tests.release.package.build_package
	SUPVISORS_DEBIAN=$* SUPVISORS_PACKAGE=1 $(BIN)/pytest -rfEsP --numprocesses $(CORES) --dist loadfile \
	  $(if $(filter $*,$(firstword $(DEBIAN))),,$(patsubst %,--ignore tests/release/package/test_%.py,dist uv)) \
	  tests/release/package $(ARGS)

# The package is built again only if it is missing or older than its sources.
setup-drill: $(DEV) setup-net setup-package
	@newer=$$(find src packaging requirements.lock -type f ! -name '*.pyc' \
	  -newer dist/supvisors-ng_*.deb 2>&1); test -z "$$newer" || $(MAKE) --no-print-directory deb

drill: setup-drill  ## measure the outages of a real service on three failing hosts (needs root): ARGS="pause crash"
	@$(BIN)/python -m tests.release.drill $(ARGS)

drill-deploy: setup-drill  ## count the failed requests during good, broken and interrupted deployments (needs root; seven minutes)
	@$(BIN)/python -m tests.release.drill.deploy

drill-ansible: setup-drill  ## manage the example's shop with Ansible's supervisorctl module (needs root; eight minutes)
	@sh $(SETUP) ansible
	@$(BIN)/python -m tests.release.drill.playbooks

smoke-conda:  ## run a live smoke test on conda-forge's Pythons (needs micromamba): VERSIONS="3.11 3.15"
	@sh tools/smoke_conda.sh $(or $(VERSIONS),$(file < .python-version))

coverage: setup  ## run the tests with branch coverage, including subprocesses: ARGS="--suite main"
	@rm -rf build/coverage
	@$(BIN)/coverage run -m tests.support.runner $(ARGS); status=$$?; \
	  $(BIN)/coverage combine --quiet && $(BIN)/coverage report && $(BIN)/coverage html && exit $$status

live-long: setup setup-firefox  ## run the slow live tests, with longer faults (about an hour); for more: SCALE=5
	@SUPVISORS_LIVE_LONG=$(SCALE) $(TEST) --target live-long $(ARGS)

soak: setup setup-zmq41  ## run the endurance tests (35 minutes); for more: SCALE=10
	@SUPVISORS_SOAK=$(SCALE) $(TEST) -rP --target soak $(ARGS)

fuzz: $(DEV)  ## fuzz every external input: SECONDS=600 ARGS="--targets rules"
	$(BIN)/python -m tests.stress.fuzz --seconds $(or $(SECONDS),60) $(ARGS)

fuzz-clients:  ## fuzz the decoders of the C++ client (SECONDS=600), then of the Java client (20 minutes)
	@sh $(SETUP) cpp
	@sh $(SETUP) fuzzer
	@sh $(SETUP) java
	cmake -S clients/cpp -B build/cpp-fuzz -DCMAKE_CXX_COMPILER=clang++-22 -DSUPVISORS_EXAMPLES=OFF \
	  -DSUPVISORS_FUZZ=ON -DSUPVISORS_WERROR=ON -DSUPVISORS_SANITIZERS=address,undefined
	cmake --build build/cpp-fuzz
	$(PYTHON) clients/cpp/fuzz/seeds.py wire build/cpp-fuzz/corpus
	cd build/cpp-fuzz && fuzz/decode_fuzz -max_len=20000 -print_final_stats=1 \
	  -max_total_time=$(or $(SECONDS),60) corpus
	JAZZER_FUZZ=1 $(MVN) test -Dtest='DecoderFuzzTest#dialect1'
	JAZZER_FUZZ=1 $(MVN) test -Dtest='DecoderFuzzTest#dialect2'

chaos: $(DEV)  ## inject random faults into five real hosts (needs root): SECONDS=600 SEED=1
	@sh $(SETUP) net
	$(BIN)/python -m tests.stress.chaos --seconds $(or $(SECONDS),600) --seed $(or $(SEED),1) $(ARGS)

chaos-operator: $(VENV_DEBIAN)/.ready setup-net setup-package  ## let a random operator work on the README's example (needs root): ACTIONS=150 SEED=1
	$(BIN)/python -m tests.stress.chaos --actions $(or $(ACTIONS),150) --seed $(or $(SEED),1) $(ARGS)

model:  ## model-check the replication of the table and the self-fencing permits (needs spin and a C compiler)
	@sh tests/simulation/model/check.sh

##@ Benchmarks, releases and maintenance:

bench: $(DEV)  ## measure event latency, idle cost, health checks and the log viewer (eight minutes)
	$(BIN)/python bench/run.py $(ARGS)

bench-failover: $(DEV)  ## install Pacemaker, Nomad and keepalived, and compare failovers (needs root; ten minutes)
	@sh $(SETUP) failover
	@$(BIN)/python -m bench.failover $(ARGS)

bench-programs: $(DEV)  ## time every interface with 50 and 500 programs, beside plain Supervisor (needs Chromium; four minutes)
	$(BIN)/python -m bench.programs $(ARGS)

thousand: $(DEV)  ## benchmark 1,000 hosts on three NATS servers: launches and failovers (seven minutes on a fast machine)
	$(BIN)/python bench/thousand.py $(ARGS)

dist: $(DEV)  ## build all release files reproducibly in dist/ (needs Debian, JDK 25 and Maven 3.10)
	@sh $(SETUP) java
	@sh tools/build_dist.sh $(abspath $(BIN))/python $(DEBIAN_PYTHON)
	@cd $(M2) && sha256sum --check --quiet --ignore-missing $(CHECKSUMS) || { rm -r $(CURDIR)/dist; exit 1; }

audit:  ## look up the bundled libraries in the OSV vulnerability database (needs osv-scanner 2)
	@mkdir -p build
	@$(PYTHON) tools/sbom.py build/supvisors.cdx.json
	osv-scanner scan source --lockfile build/supvisors.cdx.json $(ARGS)

lock: $(DEV)  ## write requirements.lock with exact versions and hashes; ARGS="--upgrade" updates them
	$(BIN)/uv pip compile --quiet --universal --python-version 3.11 --generate-hashes \
	  --custom-compile-command "make lock" --extra all --output-file requirements.lock pyproject.toml $(ARGS)

state-sample: $(DEV) setup-net  ## record the sample of stored state, after a change of a stored type (needs root)
	$(BIN)/python -m tests.support.formats.record_sample .venv unreleased

lock-java:  ## write the checksums of Maven's downloads to clients/java/checksums.txt (several minutes)
	@sh $(SETUP) java
	rm -rf build/m2
	$(MVN) -Dmaven.repo.local=$(CURDIR)/build/m2 clean verify -Dtest=JournalPositionTest
	cd build/m2 && find * -name '*.jar' -o -name '*.pom' | LC_ALL=C sort | xargs sha256sum > $(CHECKSUMS)

screenshots: $(DEV)  ## retake the README's screenshots and animation from a real cluster (one minute)
	@sh $(SETUP) ui
	@sh $(SETUP) font
	$(BIN)/python -m tools.screenshots

lint-workflows:  ## check the GitHub Actions workflows; uses actionlint from the PATH, or builds it with Go
	$(or $(shell command -v actionlint),go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12)

MAIN_TOOLS := python cpp java ui top
EXTRA_TOOLS := sanitizers go http net nats redis postgresql supervisor notify package debian-python

setup:  ## install the tools of test-all, as far as your permissions allow
	@$(MAKE) --no-print-directory --jobs=4 $(addprefix setup-,$(MAIN_TOOLS) $(EXTRA_TOOLS))

setup-main:
	@$(MAKE) --no-print-directory --jobs=4 $(addprefix setup-,$(MAIN_TOOLS))

# A tool that cannot be installed does not stop the run: the test runner reports it as missing.
setup-%:
	@sh $(SETUP) $* || true

# Compile the tests once here. Otherwise, in a fresh clone, every pytest worker would do it.
setup-python: $(DEV)
	@test -d tests/integration/__pycache__ || $(BIN)/pytest --collect-only --quiet >/dev/null || true

# The private Debian hosts of the guides' tests take their libraries from this environment.
setup-debian-python: $(DEV)
	@$(MAKE) --silent $(VENV_DEBIAN)/.ready || true

setup-http setup-supervisor setup-zmq41: $(DEV)

# These builds overlap with the other downloads. The tests rebuild the clients if they are
# missing or out of date, and report any build error.
setup-java:
	@sh $(SETUP) java && { test -d clients/java/target || { \
	  echo "setup: building the Java client"; $(MVN) verify -DskipTests >/dev/null 2>&1; }; } || true

setup-cpp: $(DEV)
	@sh $(SETUP) cpp && $(BIN)/python -m tests.support.client.builds release 2>/dev/null || true

setup-sanitizers: setup-cpp
	@sh $(SETUP) sanitizers && $(BIN)/python -m tests.support.client.builds sanitized 2>/dev/null || true

# Install once, and again when a prerequisite changes. The development set-up includes the other.
$(RUN): .python-version pyproject.toml $(SETUP)
	@sh $(SETUP) run
	@touch $@

# It uses the same build of Python as .venv.
$(VENV_4_2)/.ready: $(DEV)
	@PYTHON=$(BIN)/python sh $(SETUP) dev-4.2 $(VENV_4_2)
	@touch $@

$(VENV_DEBIAN)/.ready: $(DEV)
	@PYTHON=$(DEBIAN_PYTHON) sh $(SETUP) debian-python $(VENV_DEBIAN)
	@touch $@

$(DEV): .python-version pyproject.toml $(SETUP)
	@sh $(SETUP) dev
	@touch $(RUN) $@
