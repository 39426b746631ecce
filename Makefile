# PhantomDB: one entry point. A fresh clone, python3 >= 3.11 with venv, and a C compiler are all it takes.
#
#   make demo       build, then the main job on real data (flights of New York, 2013), with a report
#   make serve      a server with that data and the world's cities, until Ctrl-C
#   make cluster    five servers with the flights spread over them; one is killed in the middle of transfers
#   make test       build, lint, types, layers, and the fast tests
#   make test-slow  the tests that take seconds each: real servers and clusters, crashes, random cases
#   make test-long  every test, for many hours: sweeps, long runs, packaging, the checked builds, other Pythons
#   make fuzz       our compiled parsers under atheris and AddressSanitizer, each for FUZZ_SECONDS; needs clang
#   make bench      asv suite, then PhantomDB beside SQLite, LMDB, LevelDB and RocksDB
#   make docs       the manual as a site, in build/site; a broken link fails
#   make wheel      a manylinux wheel for this Python and processor, in dist
#   make lint       ruff, mypy, import-linter, tidy and stub tests, a strict build     make format  ruff format
#   make build      only the extensions     make debug  the invariants build, in build/debug/lib
#   make lock       requirements/lock.txt after a change of pyproject.toml; make upgrade: with the newest of everything
#   make clean      remove what was built; the virtual environment stays (make distclean removes it too)

PYTHON ?= python3
NEWEST_PYTHON := 3.14
VENV ?= .venv
BIN := $(VENV)/bin
PIP := $(BIN)/python -m pip --disable-pip-version-check
# Everything in the environment has the version that stands there, so that a clone passes next year as it does today.
LOCK := requirements/lock.txt
INSTALL := $(PIP) install -q -c $(LOCK)
# Under a checked build only what runs the engine.
ENGINE_TESTS := --ignore=tests/test_packaging.py
DURATIONS := --durations=10 --durations-min=0.5
# $(call tests,FOLDER,NAMES) is tests/FOLDER/test_NAME.py for each name.
tests = $(patsubst %,tests/$(1)/test_%.py,$(2))
# Tests for both ends of the ranges in pyproject.toml: they reach each package that the product needs.
RANGE_TESTS := $(call tests,cli,commands import_export) $(call tests,core/_ext/rows,arrow) \
  $(call tests,core/_ext/storage,table) $(call tests,core/_ext/values,document) $(call tests,core/functions,basic) \
  $(call tests,core/query/vector,executor) \
  $(call tests,frontends/graphql,collections connections lazy lifting mutations names nodes objects queries relations \
  requests subscriptions) $(call tests,frontends/sql,queries) $(call tests,server,server) \
  $(call tests,server/graphql,transports)
# Tests that CI runs a second time, with all fast paths off: each language, through each way in.
SHORTCUT_TESTS := $(call tests,client,parity values_alike) $(call tests,core/_ext/values,document) \
  $(call tests,dbapi,dbapi) $(call tests,frontends/document,longs pymongo semantics) \
  $(call tests,frontends/graphql,mutations queries) $(call tests,frontends/sql,changes collections) \
  $(call tests,frontends/sql/routines,sessions triggers)
# Tests that run once more with every table spread over two groups: a sample in CI, and all in test-long.
SPREAD_SAMPLE := $(call tests,concurrency,hermitage read_committed) $(call tests,core/catalog,references) \
  $(call tests,frontends/document,semantics) $(call tests,frontends/graphql,mutations) \
  $(call tests,frontends/sql,locking) $(call tests,frontends/sql/routines,triggers)
SPREAD_TESTS := $(SPREAD_SAMPLE) $(call tests,conformance,sqllogictest) $(call tests,frontends/graphql,search) \
  $(call tests,core/_ext/values,document) $(call tests,core/files,copy) $(call tests,core/query,live) \
  $(call tests,core/query/rows,choice first_rows queues) \
  $(call tests,core/storage,history) $(call tests,docs,notes_example) \
  $(call tests,frontends/document,collections updates) $(call tests,frontends/document/pipelines,plans stages) \
  $(call tests,frontends/graphql,enums functions increments queries relations roles subscriptions views) \
  $(call tests,frontends/sql,changes collections compiled_state context_queries control live_links order_by_index \
  past_joins pgcrypto queries replanning scanning_updates whole_rows) \
  $(call tests,frontends/sql/definitions,alter_type statements) \
  $(call tests,frontends/sql/routines,callers names sessions stored) \
  $(call tests,frontends/sql/syntax,deep_statements spellings) $(call tests,postgresql,answers recorded_answers)
# Tests that run once more with their sessions at four workers: a sample in CI, and all in test-long. The sample runs
# while the owner compacts.
ATTACHED_SAMPLE := $(call tests,concurrency,hot_rows invariants serializable) $(call tests,core/tables,change_feed) \
  $(call tests,frontends/document,collections index_reads semantics) \
  $(call tests,frontends/graphql,mutations queries subscriptions) $(call tests,frontends/sql,changes cursors locking) \
  $(call tests,frontends/sql/definitions,temporary_tables) $(call tests,frontends/sql/routines,triggers)
ATTACHED_TESTS := tests/concurrency tests/core/query/copies $(addprefix tests/frontends/,document graphql sql) \
  $(call tests,core/access,feeds locks_and_changes subscriptions) $(call tests,core/catalog,references sequences) \
  $(call tests,core/query,live) $(call tests,core/storage,large_transactions locks) \
  $(call tests,core/tables,change_feed) $(call tests,frontends/postgres,fast_calls messages notifications waiting)
RANGE_TOOLS := httpx hypothesis msgpack psycopg psycopg-binary pytest pytest-xdist
# Tests go to all processors, but for those with threads of their own. `lint` has run its own two.
PARALLEL := -n logical --dist worksteal --ignore=tests/concurrency --ignore=tests/test_tidy.py \
  --ignore=tests/test_stubs.py
# Outside the long tier, a test that takes ten minutes hangs: the stacks of its threads are printed, and it fails.
WATCHDOG := -o faulthandler_timeout=600 -o faulthandler_exit_on_timeout=true
# What `test-fast` runs. The variants (portable, jitter, python) add the slow tests.
SELECTION := -m "not long and not slow"
WITH_SLOW := -m "not long"
FUZZ_SECONDS ?= 60
BENCH_ARGS ?= --engines lmdb,plyvel,rocksdict,phantomdb --scale 0.2 --runs 3
# what a caller set for another environment must not leak into ours
unexport PYTHONPATH PYTHONHOME PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
.PHONY: help build extensions build-tested demo serve cluster test test-fast test-slow test-long test-long-sample \
        test-debug test-shortcuts test-spread test-attached test-portable test-jitter test-address test-lowest \
        test-newest test-python engines fuzz lint format bench docs wheel debug lock upgrade clean distclean

help:
	@sed -n '3,17s/^# *//p' Makefile

# The environment: build tools first, since the project is built without isolation (its extensions are compiled once,
# here, and not again in a temporary folder).
$(VENV)/.environment:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' \
	  || { echo "PhantomDB needs Python 3.11 or newer; say make PYTHON=/path/to/python3"; exit 1; }
	@echo "== virtual environment in $(VENV)"
	@$(PYTHON) -m venv $(VENV) || { echo "no venv: on Debian, apt-get install python3-venv"; exit 1; }
	@touch $@

$(VENV)/.tools: pyproject.toml $(LOCK) | $(VENV)/.environment
	@echo "== build tools"
	@$(INSTALL) "setuptools>=77" "cython>=3.1,<4"
	@touch $@

# setup.py itself looks at what is there: a stamp of ours would know nothing of a file that was cut short.
extensions: $(VENV)/.tools
	@echo "== extensions (only what changed is compiled)"
	@$(BIN)/python setup.py -q build_ext --inplace

$(VENV)/.installed: pyproject.toml $(LOCK) | extensions
	@echo "== project and its dependencies"
	@$(INSTALL) --no-build-isolation -e '.[demo]'
	@touch $@

# What only tests and lint need.
$(VENV)/.tools-for-tests: pyproject.toml $(LOCK) | $(VENV)/.installed
	@echo "== what tests need"
	@$(INSTALL) --no-build-isolation -e '.[test]'
	@touch $@

# Without its libraries the console has a plain field for queries.
build: extensions $(VENV)/.installed
	@$(BIN)/python phantomdb/server/console/libraries/__main__.py || true

build-tested: build $(VENV)/.tools-for-tests

demo: build
	@$(BIN)/python docs/examples/flights.py

serve: build
	@$(BIN)/python docs/examples/serve.py build/sample

cluster: build
	@$(BIN)/python docs/examples/cluster.py build/cluster

format: build-tested
	@$(BIN)/ruff check -q --select I --fix . && $(BIN)/ruff format -q .

lint: build-tested
	@echo "== strict build"; PHANTOMDB_STRICT=1 $(BIN)/python setup.py -q build_ext --inplace
	@echo "== ruff";          $(BIN)/ruff check -q . && $(BIN)/ruff format -q --check .
	@echo "== mypy";          $(BIN)/mypy
	@echo "== import-linter"; $(BIN)/lint-imports
	@echo "== tidy, stubs";   $(BIN)/pytest -q tests/test_tidy.py tests/test_stubs.py

# Random cases are the same in every run; test-long draws new ones.
test-fast test-slow: export HYPOTHESIS_PROFILE ?= ci
test-fast: build-tested
	@echo "== tests, fast tier: threads"
	@$(BIN)/pytest -q $(WATCHDOG) $(SELECTION) tests/concurrency
	@echo "== tests, fast tier: all others"
	@$(BIN)/pytest -q $(WATCHDOG) $(DURATIONS) $(PARALLEL) $(SELECTION)

test: lint test-fast

test-slow: build-tested
	@echo "== tests, slow tier"
	@$(BIN)/pytest -q $(WATCHDOG) $(DURATIONS) $(PARALLEL) -m "slow and not long"

test-shortcuts: export HYPOTHESIS_PROFILE ?= ci
test-shortcuts: build-tested
	@echo "== tests, a sample without fast paths"
	@PHANTOMDB_SHORTCUTS=off $(BIN)/pytest -q $(WATCHDOG) $(PARALLEL) $(SHORTCUT_TESTS)

test-spread: export HYPOTHESIS_PROFILE ?= ci
test-spread: build-tested
	@echo "== tests, a sample with every table spread"
	@$(BIN)/pytest -q $(WATCHDOG) --spread -n logical --dist worksteal $(SPREAD_SAMPLE)

test-attached: export HYPOTHESIS_PROFILE ?= ci
test-attached: build-tested
	@echo "== tests, a sample over four workers, with compactions"
	@$(BIN)/pytest -q $(WATCHDOG) --attached 4 --compacting -n logical --dist worksteal $(ATTACHED_SAMPLE)

# What runs on macOS in place of Linux's own calls (core/support/system.py).
test-portable: build-tested
	@echo "== tests, fast and slow, with the portable twins"
	@PHANTOMDB_PORTABLE=1 $(MAKE) --no-print-directory test-fast SELECTION='$(WITH_SLOW)'

# Finds tests that pass only while threads start in the usual order (tests/support/jitter).
test-jitter: build-tested
	@echo "== tests, fast and slow, with random delays where threads start"
	@$(MAKE) --no-print-directory test-fast SELECTION='$(WITH_SLOW) --jitter'

test-long: lint engines $(VENV)/.cross test-shortcuts test-attached test-portable test-jitter test-debug test-address \
           test-newest test-python
	@echo "== tests, with every table spread"
	@$(BIN)/pytest -q --spread -n logical --dist worksteal $(SPREAD_TESTS)
	@echo "== tests, over four workers"
	@$(BIN)/pytest -q --attached 4 -n logical --dist worksteal $(ATTACHED_TESTS)
	@if $(BIN)/python -c 'import sys; sys.exit(sys.version_info >= (3, 13))'; then $(MAKE) test-lowest; fi
	@echo "== tests, all: threads"
	@$(BIN)/pytest -q $(DURATIONS) -m "long or not long" tests/concurrency
	@echo "== tests, all: the others"
	@$(BIN)/pytest -q $(DURATIONS) $(PARALLEL) -m "long or not long"

test-long-sample: build-tested
	@echo "== tests, sample of the long tier"
	@$(BIN)/pytest -q $(DURATIONS) $(PARALLEL) --dist loadfile -m "long and sample"

# The checked builds are whole packages outside the tree; PYTHONPATH puts one before the one in place.
debug: build-tested
	@echo "== invariants build"
	@PHANTOMDB_DEBUG=1 $(BIN)/python setup.py -q build_py --force build

test-debug: debug
	@echo "== tests, fast and slow, on the invariants build"
	@PYTHONPATH=build/debug/lib $(BIN)/pytest -q tests/concurrency
	@PYTHONPATH=build/debug/lib $(BIN)/pytest -q $(PARALLEL) $(ENGINE_TESTS)

# Starts AddressSanitizer before any other library does. If one does so inside newlocale(), the program hangs: the tests'
# ps, curl and PostgreSQL would.
build/start_sanitizer.so:
	@mkdir -p build
	@echo '__attribute__((constructor)) static void start(void) { void *volatile first = __builtin_malloc(1); }' \
	  | $(CC) -shared -fPIC -Wl,-z,initfirst -x c -o $@ -

# libstdc++ has to be there from the start: only then AddressSanitizer finds what throws C++ exceptions, as DuckDB does.
# detect_stack_use_after_return also moves the guard bytes off the stack, which greenlet copies whole at each switch.
test-address: SANITIZER = $(foreach name,libasan.so libstdc++.so.6,$(shell $(CC) -print-file-name=$(name)))
test-address: build-tested build/start_sanitizer.so
	@echo "== AddressSanitizer build"
	@PHANTOMDB_SANITIZE=address $(BIN)/python setup.py -q build_py --force build
	@echo "== tests, fast and slow, under AddressSanitizer"
	@export LD_PRELOAD="$(SANITIZER) $(CURDIR)/build/start_sanitizer.so" \
	  ASAN_OPTIONS=detect_leaks=0:detect_stack_use_after_return=1 PYTHONMALLOC=malloc PYTHONPATH=build/address/lib; \
	  $(BIN)/pytest -q tests/concurrency && $(BIN)/pytest -q $(PARALLEL) $(ENGINE_TESTS) \
	  && $(BIN)/pytest -q --attached 4 --compacting -n logical --dist worksteal $(ATTACHED_SAMPLE)

# The oldest versions, as they stand in requirements/lowest.txt, and the newest of today, each in an environment of its
# own. The oldest have no wheels for Python 3.13 and later.
test-lowest: CONSTRAINTS := -c requirements/lowest.txt
test-lowest test-newest: test-%: build
	@echo "== the $* versions of what the product needs"
	@rm -rf build/$*; $(BIN)/python -m venv build/$*
	@$(BIN)/python -c 'from setuptools.build_meta import build_editable as build; build("build/$*")' \
	  >build/$*/wheel.log 2>&1 || { cat build/$*/wheel.log; exit 1; }
	@build/$*/bin/python -m pip --disable-pip-version-check install -q $(CONSTRAINTS) build/$*/*.whl $(RANGE_TOOLS)
	@build/$*/bin/python -m pytest -q -W default $(PARALLEL) $(RANGE_TESTS)

# The newest Python, in an environment of its own; its extensions lie beside the others. If it is not on the PATH,
# micromamba or else uv fetches it.
build/python/bin/python$(NEWEST_PYTHON):
	@echo "== Python $(NEWEST_PYTHON)"
	@if python$(NEWEST_PYTHON) -V >/dev/null 2>&1; then python$(NEWEST_PYTHON) -m venv build/python; \
	elif command -v micromamba >/dev/null; then micromamba create -qy -p "$(CURDIR)/build/python" -c conda-forge \
	  python=$(NEWEST_PYTHON); \
	else $(PIP) install -q uv && $(BIN)/uv venv -q --python $(NEWEST_PYTHON) build/python; fi

test-python: build-tested | build/python/bin/python$(NEWEST_PYTHON)
	@$(MAKE) --no-print-directory test-fast SELECTION='$(WITH_SLOW)' \
	  PYTHON=build/python/bin/python$(NEWEST_PYTHON) VENV=build/python-venv

# Spark with its JVM, and Ray: too large for every test run. pyspark would overwrite the files of pyspark-client.
build/engines/.installed: $(LOCK) | build-tested
	@echo "== pyspark and Ray"
	@rm -rf build/engines
	@$(INSTALL) --target build/engines/pyspark pyspark
	@$(INSTALL) --target build/engines/ray ray
	@touch $@

engines: build/engines/.installed

$(VENV)/.bench $(VENV)/.cross $(VENV)/.docs $(VENV)/.fuzz $(VENV)/.wheel: $(VENV)/.%: pyproject.toml $(LOCK) $(VENV)/.installed
	@echo "== what make $* needs"
	@$(INSTALL) --no-build-isolation -e '.[$*]'
	@touch $@

fuzz: build-tested $(VENV)/.fuzz
	@echo "== fuzzing"
	@$(BIN)/python -m tests.fuzz $(FUZZ_SECONDS)

docs: $(VENV)/.docs
	@echo "== the manual: build/site/index.html"
	@NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict

# From a new source distribution, so that nothing left over from an earlier build gets in. auditwheel finds the oldest
# glibc that can run it, and puts that into its name.
wheel: $(VENV)/.wheel
	@echo "== wheel (compiles everything anew)"
	@$(BIN)/python phantomdb/server/console/libraries/__main__.py
	@rm -rf build/wheel; $(BIN)/python setup.py -q sdist -d build/wheel
	@$(PIP) wheel -q --no-deps --no-build-isolation --no-cache-dir -w build/wheel build/wheel/*.tar.gz
	@PATH="$(abspath $(BIN)):$$PATH" auditwheel repair -w dist build/wheel/*.whl

bench: $(VENV)/.bench
	@echo "== asv, quick"
	@cd asv_bench && ../$(BIN)/asv machine --yes >/dev/null && ../$(BIN)/asv run --quick --python=same --show-stderr
	@echo "== everyday statements beside SQLite"
	@$(BIN)/python asv_bench/everyday.py
	@$(BIN)/python asv_bench/applications.py
	@echo "== beside its peers"
	@$(BIN)/python asv_bench/peers/kv_peers.py $(BENCH_ARGS)

# uv finds versions for every Python and platform; to install them takes pip alone. What has a version keeps it in `lock`.
COMPILE = UV_CUSTOM_COMPILE_COMMAND="make lock" $(BIN)/uv pip compile -q --universal --no-annotate
lock upgrade: | $(VENV)/.environment
	@$(PIP) install -q uv
	@$(COMPILE) $(if $(filter upgrade,$@),--upgrade) --extra test --extra demo --extra bench \
	  --extra cross --extra docs --extra engines --extra fuzz --extra wheel pyproject.toml -o $(LOCK) >/dev/null
	@mkdir -p build; rm -f build/lowest.txt          # else its versions would stay
	@$(COMPILE) --no-deps --resolution lowest-direct pyproject.toml -o build/lowest.txt >/dev/null
	@printf '%s\n' $(RANGE_TOOLS) | $(COMPILE) $(if $(filter upgrade,$@),--upgrade) -c build/lowest.txt pyproject.toml - \
	  -o requirements/lowest.txt >/dev/null

clean:
	rm -rf build dist clients/javascript/dist *.egg-info .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache asv_bench/.asv
	find core frontends cluster tests asv_bench phantomdb -name '*.so' -delete -o -name __pycache__ -prune -exec rm -rf {} +
	rm -f $(addprefix $(VENV)/.,installed tools-for-tests bench cross docs fuzz wheel)

distclean: clean
	rm -rf $(VENV) clients/javascript/node_modules
