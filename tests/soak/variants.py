"""The other conditions under which fast and slow tests run again. Each gets only the tests that it can break."""

from __future__ import annotations

from typing import NamedTuple


class Variant(NamedTuple):
    """Takes the tests below `folders`, and those that name it in their marker `variants`."""

    folders: str = ""
    options: str = ""  # of pytest
    variables: str = ""  # as the shell assigns them
    target: str = ""  # of the Makefile, which builds what it needs
    environment: str = ""  # the virtual one, if it has its own
    leaves_out: str = "heavy"  # the marker of those below `folders` that it does not take


# libstdc++ has to be there from the start: only then AddressSanitizer finds what throws C++ exceptions, as DuckDB does.
# detect_stack_use_after_return also moves the guard bytes off the stack, which greenlet copies whole at each switch.
_SANITIZER = (
    'LD_PRELOAD="$(${CC:-cc} -print-file-name=libasan.so) $(${CC:-cc} -print-file-name=libstdc++.so.6) '
    '$PWD/build/start_sanitizer.so" ASAN_OPTIONS=detect_leaks=0:detect_stack_use_after_return=1 '
    'PYTHONMALLOC=malloc PYTHONPATH="$PWD/build/address/lib"'
)
_ON_THE_STORE = "cluster/store embedded query/sharding"
_STORAGE = f"{_ON_THE_STORE} attached concurrency core crash property query/values"
_COMPILED = f"{_STORAGE} cluster frontends fuzz protocol server"

VARIANTS = {
    "no-shortcuts": Variant(variables="PHANTOMDB_SHORTCUTS=off"),
    "sharded": Variant(options="--spread"),
    "workers": Variant(
        "concurrency query/executors/copies frontends/document frontends/graphql frontends/sql", "--attached 4"
    ),
    "compacting": Variant(options="--attached 4 --compacting"),
    "portable": Variant(
        "attached cli client cluster/node core/_ext/storage backups core/storage core/support "
        f"query/support protocol server {_ON_THE_STORE}",
        variables="PHANTOMDB_PORTABLE=1",
    ),
    "jitter": Variant(
        f"attached client cluster/locks cluster/node concurrency core/storage dbapi server {_ON_THE_STORE}", "--jitter"
    ),
    "firefox": Variant(variables="TEST_BROWSER=firefox"),
    # The build with the sanitizer has the invariants too, so this one adds the slow tests where most of them are.
    "debug": Variant(_STORAGE, variables='PYTHONPATH="$PWD/build/debug/lib"', target="debug"),
    "address": Variant(_COMPILED, variables=_SANITIZER, target="address", leaves_out="slow"),
    "python": Variant(".", target="environment-python", environment="build/python-venv"),
    "lowest": Variant(options="-W default", target="environment-lowest", environment="build/lowest"),
    "newest": Variant(options="-W default", target="environment-newest", environment="build/newest"),
    # These two choose their tests by the markers `long` and `seeds`.
    "long": Variant(),
    "seeds": Variant(
        options="--seeds $FIRST_SEED:$((FIRST_SEED + 200)) --seed-seconds ${SEED_SECONDS:-3}",
        variables="HYPOTHESIS_PROFILE=default",
    ),
}
