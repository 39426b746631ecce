# PhantomDB: one entry point. A fresh clone, python3 >= 3.11 with venv, and a C compiler are all it takes.
#
#   make demo       build, then the main job on real data (flights of New York, 2013), with a report
#   make serve      a server with that data and the world's cities, until Ctrl-C
#   make cluster    five servers with the flights sharded over them; one is killed in the middle of transfers
#   make test       the fast tests: every subsystem, a real server and three real nodes
#   make test-slow  the other tests of every commit: clusters, crashes, other people's clients, PostgreSQL's suites
#   make soak       the long tests and all variants, for hours; MINUTES=n runs what has waited longest, and resumes
#   make fuzz       our compiled parsers under atheris and AddressSanitizer, each for FUZZ_SECONDS; needs clang
#   make bench      measures the tables of docs/reference/benchmarks.md; BENCH_ARGS=--write puts them there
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
# What the tests need at both ends of the ranges in pyproject.toml.
RANGE_TOOLS := httpx hypothesis msgpack protobuf psycopg psycopg-binary pytest pytest-xdist
# Tests keep their files in memory if 4 GB are free there and may be executed, and so wait for no disk. The soak does not.
MEMORY = $(shell findmnt -bno AVAIL,OPTIONS /dev/shm 2>/dev/null | awk '$$1 > 4e9 && !/noexec/ { print "/dev/shm"; exit }')
IN_MEMORY = TMPDIR="$(or $(TMPDIR),$(MEMORY),/tmp)"
JOBS ?= logical
# Slow tests often wait, for elections and time-outs.
test-slow: JOBS = $(shell expr $$(getconf _NPROCESSORS_ONLN) + 2)
# Random cases are the same in every run. A test that takes ten minutes hangs: it fails, with the stacks of its threads.
PYTEST = $(IN_MEMORY) HYPOTHESIS_PROFILE=ci $(BIN)/pytest -q -n $(JOBS) --dist worksteal --durations=10 \
  -o faulthandler_timeout=600 -o faulthandler_exit_on_timeout=true
FUZZ_SECONDS ?= 60
# what a caller set for another environment must not leak into ours
unexport PYTHONPATH PYTHONHOME PYTHONDONTWRITEBYTECODE

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
.PHONY: help build extensions build-tested demo serve cluster test test-slow test-rotation soak debug address \
        environment-lowest environment-newest environment-python engines fuzz lint lint-types lint-rules format bench \
        docs wheel lock upgrade clean distclean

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
	@$(INSTALL) --no-build-isolation -e .
	@touch $@

EXTRAS := $(addprefix $(VENV)/.,bench cross demo docs fuzz test test-fast wheel)
# Python compiles the modules that are used, which are few of these.
$(EXTRAS): $(VENV)/.%: pyproject.toml $(LOCK) | $(VENV)/.installed
	@echo "== the packages of the extra $*"
	@$(INSTALL) --no-compile --no-build-isolation -e '.[$*]'
	@touch $@

# Without its libraries the console has a plain field for queries.
build: extensions $(VENV)/.installed
	@$(BIN)/python phantomdb/server/console/libraries/__main__.py || true

build-tested: build $(VENV)/.test $(VENV)/.demo

demo: build $(VENV)/.demo
	@$(BIN)/python docs/examples/flights.py

serve: build $(VENV)/.demo
	@$(BIN)/python docs/examples/serve.py build/sample

cluster: build $(VENV)/.demo
	@$(BIN)/python docs/examples/cluster.py build/cluster

format: build-tested
	@$(BIN)/ruff check -q --select I --fix . && $(BIN)/ruff format -q .

lint: lint-types lint-rules

lint-types: build-tested
	@echo "== mypy"; $(BIN)/mypy

lint-rules: build-tested
	@echo "== strict build";  PHANTOMDB_STRICT=1 $(BIN)/python setup.py -q build_ext --inplace
	@echo "== ruff";          $(BIN)/ruff check -q . && $(BIN)/ruff format -q --check .
	@echo "== import-linter"; $(BIN)/lint-imports
	@echo "== tidy, stubs";   $(BIN)/pytest -q --tier lint

test: build $(VENV)/.test-fast
	@echo "== tests, fast tier"
	@$(PYTEST) --tier fast

test-slow: build-tested
	@echo "== tests, slow tier"
	@$(PYTEST) --tier slow $(if $(ROTATE),--rotate)

test-rotation: build-tested
	@echo "== tests, this commit's slice of the soak"
	@$(IN_MEMORY) $(BIN)/python -m tests.soak --rotation --minutes $(or $(MINUTES),2)

soak: build-tested engines $(VENV)/.cross $(VENV)/.fuzz $(VENV)/.bench
	@$(BIN)/python -m tests.soak $(if $(MINUTES),--minutes $(MINUTES)) $(if $(PENDING),--pending) --only '$(value ONLY)'

# The checked builds are whole packages outside the tree; PYTHONPATH puts one before the one in place. The lock
# is that of tests/test_debug_build.py, which may be building the same folder.
debug: build-tested
	@echo "== invariants build"
	@PHANTOMDB_DEBUG=1 flock build/debug.lock $(BIN)/python setup.py -q build_py --force build

# Starts AddressSanitizer before any other library does. If one does so inside newlocale(), the program hangs: the tests'
# ps, curl and PostgreSQL would.
build/start_sanitizer.so:
	@mkdir -p build
	@echo '__attribute__((constructor)) static void start(void) { void *volatile first = __builtin_malloc(1); }' \
	  | $(CC) -shared -fPIC -Wl,-z,initfirst -x c -o $@ -

address: build-tested build/start_sanitizer.so
	@echo "== AddressSanitizer build"
	@PHANTOMDB_SANITIZE=address flock build/address.lock $(BIN)/python setup.py -q build_py --force build

# The oldest versions, as they stand in requirements/lowest.txt, and the newest of today, each in an environment of its
# own. The oldest have no wheels for Python 3.13 and later.
environment-lowest: CONSTRAINTS := -c requirements/lowest.txt
environment-lowest environment-newest: environment-%: build
	@echo "== the $* versions of what the product needs"
	@rm -rf build/$*; $(BIN)/python -m venv build/$*
	@$(BIN)/python -c 'from setuptools.build_meta import build_editable as build; build("build/$*")' \
	  >build/$*/wheel.log 2>&1 || { cat build/$*/wheel.log; exit 1; }
	@build/$*/bin/python -m pip --disable-pip-version-check install -q $(CONSTRAINTS) build/$*/*.whl $(RANGE_TOOLS)

# The newest Python, in an environment of its own; its extensions lie beside the others. If it is not on the PATH,
# micromamba or else uv fetches it.
build/python/bin/python$(NEWEST_PYTHON):
	@echo "== Python $(NEWEST_PYTHON)"
	@if python$(NEWEST_PYTHON) -V >/dev/null 2>&1; then python$(NEWEST_PYTHON) -m venv build/python; \
	elif command -v micromamba >/dev/null; then micromamba create -qy -p "$(CURDIR)/build/python" -c conda-forge \
	  python=$(NEWEST_PYTHON); \
	else $(PIP) install -q uv && $(BIN)/uv venv -q --python $(NEWEST_PYTHON) build/python; fi

environment-python: | build/python/bin/python$(NEWEST_PYTHON)
	@$(MAKE) --no-print-directory build-tested PYTHON=$| VENV=build/python-venv

# Spark with its JVM, and Ray: too large for every test run. pyspark would overwrite the files of pyspark-client.
build/engines/.installed: $(LOCK) | build-tested
	@echo "== pyspark and Ray"
	@rm -rf build/engines
	@$(INSTALL) --target build/engines/pyspark pyspark
	@$(INSTALL) --target build/engines/ray ray
	@touch $@

engines: build/engines/.installed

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

bench: build $(VENV)/.bench $(VENV)/.demo $(VENV)/.test-fast
	@$(BIN)/python -m asv_bench.report $(BENCH_ARGS)

# uv finds versions for every Python and platform; to install them takes pip alone. What has a version keeps it in `lock`.
COMPILE = UV_CUSTOM_COMPILE_COMMAND="make lock" $(BIN)/uv pip compile -q --universal --no-annotate
lock upgrade: | $(VENV)/.environment
	@$(PIP) install -q uv
	@$(COMPILE) $(if $(filter upgrade,$@),--upgrade) --extra test --extra demo --extra bench \
	  --extra cross --extra docs --extra engines --extra fuzz --extra wheel pyproject.toml -o $(LOCK) >/dev/null
	@mkdir -p build; rm -f build/lowest.txt          # else its versions would stay
	@$(COMPILE) --no-deps --resolution lowest-direct --extra flight pyproject.toml -o build/lowest.txt >/dev/null
	@printf '%s\n' $(RANGE_TOOLS) | $(COMPILE) $(if $(filter upgrade,$@),--upgrade) -c build/lowest.txt pyproject.toml - \
	  -o requirements/lowest.txt >/dev/null

clean:
	rm -rf build dist clients/javascript/dist *.egg-info .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache asv_bench/.asv
	find core query frontends cluster tests asv_bench phantomdb -name '*.so' -delete -o -name __pycache__ -prune -exec rm -rf {} +
	rm -f $(VENV)/.installed $(EXTRAS)

distclean: clean
	rm -rf $(VENV) clients/javascript/node_modules
