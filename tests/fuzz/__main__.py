"""Fuzzes our parsers with atheris under AddressSanitizer. It needs clang and a build in place.

    python -m tests.fuzz SECONDS [TARGET ...]       each target for so long; `make fuzz` runs all

The parsers' C is that of the ordinary build, since a checked build would turn a read out of bounds into an IndexError.
build/fuzz/TARGET keeps the corpus for the next run, the log, and each input that has failed.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import atheris

from tests.fuzz.targets import TARGETS
from tests.support.paths import ROOT

GENERATED, BUILD = ROOT / "build/release/cython/phantomdb", ROOT / "build/fuzz"
PARSERS = (  # the extensions that have one
    "query/_ext/text",
    "files/_ext",
    "frontends/graphql/_ext",
    "frontends/sql/_ext",
    "query/library/_ext/text_search",
    "query/library/_ext/values",
    "core/_ext/codec",
    "query/_ext/wire",
    "frontends/postgres/_ext",
    "protocol/_ext",
)
FLAGS = "-shared -fPIC -O1 -gline-tables-only -w -fno-strict-aliasing -fwrapv -fsanitize=address,fuzzer-no-link".split()
PROGRAM = """
import sys, atheris
from tests.fuzz.targets import TARGETS
atheris.Setup(sys.argv[1:], TARGETS[sys.argv[1]].run)
atheris.Fuzz()
"""


def build() -> None:
    """Makes a copy of the package whose parsers are instrumented."""
    package = BUILD / "lib/phantomdb"
    shutil.rmtree(package, ignore_errors=True)
    shutil.copytree(ROOT / "phantomdb", package)
    headers = [f"-I{path}" for path in (sysconfig.get_path("include"), package / "core/_ext/support")]
    for folder in PARSERS:
        source = GENERATED / folder / "__init__.c"
        built = BUILD / "extensions" / folder / f"__init__{sysconfig.get_config_var('EXT_SUFFIX')}"
        if not built.exists() or built.stat().st_mtime < source.stat().st_mtime:
            print(f"   instrumenting {folder}", flush=True)
            built.parent.mkdir(parents=True, exist_ok=True)
            subprocess.run(["clang", *FLAGS, *headers, f"-I{package / folder}", source, "-o", built], check=True)
        shutil.copy(built, package / folder)


def fuzz(name: str, seconds: int) -> bool:
    """Returns whether nothing was found."""
    corpus, log = BUILD / name / "corpus", BUILD / name / "log"
    corpus.mkdir(parents=True, exist_ok=True)
    for number, seed in enumerate(TARGETS[name].seeds):
        (corpus / f"seed-{number}").write_bytes(seed)
    environment = os.environ | {
        "LD_PRELOAD": f"{Path(atheris.path(), 'asan_with_fuzzer.so')} libstdc++.so.6",
        "ASAN_OPTIONS": "detect_leaks=0",
        "PYTHONMALLOC": "malloc",
        "PYTHONPATH": f"{BUILD / 'lib'}:{ROOT}",
    }
    command = [sys.executable, "-c", PROGRAM, name, corpus, f"-max_total_time={seconds}", "-timeout=60"]
    with log.open("w") as output:
        done = subprocess.run(command, cwd=log.parent, env=environment, stdout=output, stderr=output, check=False)
    outcome = f"FAILED, see {log}" if done.returncode else log.read_text(errors="replace").splitlines()[-1]
    print(f"   {name}: {outcome}", flush=True)
    return done.returncode == 0


if __name__ == "__main__":
    build()
    sys.exit(sum(not fuzz(name, int(sys.argv[1])) for name in sys.argv[2:] or TARGETS))
