"""Builds the extensions: the .pyx files of the folders named _ext. All else about the package is in pyproject.toml.

Environment, all optional:
  PHANTOMDB_DEBUG=1           the invariants build: bounds checks, assertions, object counts, symbols. It goes to
                              build/debug/lib (a whole package; put it on PYTHONPATH), never in place.
  PHANTOMDB_SANITIZE=address  as above with AddressSanitizer, in build/address/lib.
  PHANTOMDB_STRICT=1          warnings of the C compiler, and warnings and performance hints of Cython, are errors.
"""
from __future__ import annotations

import contextlib
import os
import struct
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from Cython.Build import cythonize
from Cython.Compiler.Errors import CompileError
from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext

# Through the links, as Python sees them.
SOURCES = Path("phantomdb/core/_ext"), Path("phantomdb/protocol/_ext"), Path("phantomdb/frontends/postgres/_ext")
JOBS = 2
SANITIZER = os.environ.get("PHANTOMDB_SANITIZE", "")
CHECKED = bool(SANITIZER) or os.environ.get("PHANTOMDB_DEBUG") == "1"
STRICT = os.environ.get("PHANTOMDB_STRICT") == "1"
# What Cython made for one clone serves the others, too; only Cython itself complains.
IS_CACHED = bool(os.environ.get("CYTHON_CACHE_DIR")) and not STRICT
FLAVOUR = SANITIZER or ("debug" if CHECKED else "release")
BUILD = Path("build") / FLAVOUR

# The one place for directives; no source file sets its own.
DIRECTIVES = {
    "language_level": 3,
    "boundscheck": CHECKED,
    "wraparound": CHECKED,
    "cdivision": True,
    "initializedcheck": CHECKED,
    "embedsignature": True,
    "freethreading_compatible": True,               # no correctness rests on the GIL; locks are explicit
}
# What the generated code cannot avoid is silenced; everything else that -Wall finds is ours to mend.
COMPILE = ["-std=gnu11", "-fno-strict-aliasing", "-fvisibility=hidden", "-Wall",
           "-Wno-unused-function", "-Wno-unused-variable", "-Wno-sign-compare", "-Wno-maybe-uninitialized"]
COMPILE += ["-O1", "-g", "-DPHANTOMDB_DEBUG=1", "-UNDEBUG"] if CHECKED else ["-O3", "-g0"]
LINK = ["-pthread"]
LAST_LINE = b"#endif /* Py_PYTHON_H */\n"             # of the C that Cython generates
if SANITIZER:
    COMPILE += [f"-fsanitize={SANITIZER}", "-fno-omit-frame-pointer"]
    LINK += [f"-fsanitize={SANITIZER}"]
if STRICT:
    COMPILE += ["-Werror"]


def is_whole(path: Path) -> bool:
    """Whether generated C or an extension has its end. What a killed build or a power loss cut short has the time of
    one that is up to date."""
    with path.open("rb") as file:
        if path.suffix == ".c":
            file.seek(max(0, path.stat().st_size - len(LAST_LINE)))
            return file.read() == LAST_LINE
        start = file.read(64)
    if len(start) < 64 or start[:4] != b"\x7fELF":
        return False
    (sections_at,), (size, count) = struct.unpack_from("=Q", start, 40), struct.unpack_from("=HH", start, 58)
    return bool(path.stat().st_size >= sections_at + size * count)       # the table of sections comes last


def sources(pattern: str) -> list[Path]:
    return sorted(path for folder in SOURCES for path in folder.rglob(pattern))


def extensions() -> list[Extension]:
    headers = sources("*.h")
    return [
        Extension(".".join(path.with_suffix("").parts), [str(path)], depends=list(map(str, headers)),
                  include_dirs=sorted({str(header.parent) for header in headers}),
                  extra_compile_args=COMPILE, extra_link_args=LINK, libraries=["pthread", "dl"])
        for path in sources("*.pyx")
    ]


class BuildExtensions(build_ext):
    """Cython, then C, both in parallel; generated C stays below build/."""

    parallel: int | bool | None
    done_count = 0

    def finalize_options(self) -> None:
        super().finalize_options()
        if not self.parallel:
            self.parallel = JOBS
        if CHECKED and self.inplace:
            raise SystemExit(f"a {FLAVOUR} build never goes in place; run: python setup.py build")

    def run(self) -> None:
        if self.inplace or self.editable_mode:
            # One place for both, so that `pip install -e` after `build_ext --inplace` compiles nothing again.
            self.build_lib, self.build_temp = str(BUILD / "inplace"), str(BUILD / "temp")
        for path in (*BUILD.rglob("*.c"), *BUILD.rglob("*.so"), *sources("*.so")):
            if not is_whole(path):
                path.unlink()
        started = time.time()
        complaints = self._cythonize()
        try:
            if complaints and STRICT:
                raise SystemExit("Cython complains, and in a strict build that is an error:\n" + "\n".join(complaints))
            super().run()
        finally:
            # Complaints come only with a compilation: forget what this run generated, so that they come again.
            for extension in self.extensions if complaints else []:
                generated = Path(extension.sources[0])
                if generated.stat().st_mtime >= started:
                    generated.unlink()

    def build_extensions(self) -> None:
        link = self.compiler.link_shared_object

        def link_beside(objects: list[str], output: str, **options: Any) -> None:
            """A linker that is killed leaves a file that may have its full length."""
            unfinished = Path(f"{output}.unfinished")
            unfinished.unlink(missing_ok=True)
            link(objects, str(unfinished), **options)
            unfinished.replace(output)

        self.compiler.link_shared_object = link_beside
        super().build_extensions()

    def build_extension(self, ext: Extension) -> None:
        output = Path(self.get_ext_fullpath(ext.name))
        before = output.stat().st_mtime_ns if output.exists() else 0
        super().build_extension(ext)
        self.done_count += 1
        if output.stat().st_mtime_ns != before:
            print(f"   compiled {ext.name} ({self.done_count} of {len(self.extensions)})", flush=True)

    def _cythonize(self) -> list[str]:
        """Put the generated C in place of each .pyx; return Cython's warnings and performance hints."""
        # Cython's workers write to the process's own stderr: catch it below Python.
        sys.stderr.flush()
        saved = os.dup(2)
        with tempfile.TemporaryFile() as captured:
            os.dup2(captured.fileno(), 2)
            try:
                # Two lines a module say less than build_extension's one.
                with open(os.devnull, "w") as nowhere, contextlib.redirect_stdout(nowhere):
                    generated = cythonize(self.extensions, nthreads=JOBS, build_dir=str(BUILD / "cython"),
                                          compiler_directives=DIRECTIVES, force=self.force, cache=IS_CACHED)
            except CompileError as error:
                raise SystemExit(f"{error}: see above") from None
            finally:
                sys.stderr.flush()
                os.dup2(saved, 2)
                os.close(saved)
                captured.seek(0)
                output = captured.read().decode("utf-8", "replace")
                sys.stderr.write(output)
        by_name = {extension.name: extension for extension in generated}
        for extension in self.extensions:
            extension.sources = by_name[extension.name].sources
            extension.depends = by_name[extension.name].depends
        return [line for line in output.splitlines() if "performance hint:" in line or line.startswith("warning:")]


if __name__ == "__main__":
    setup(
        ext_modules=extensions(),
        cmdclass={"build_ext": BuildExtensions},
        # an invariants build is found at a fixed place; a release build where setuptools puts it
        options={"build": {"build_base": str(BUILD), **({"build_lib": str(BUILD / "lib")} if CHECKED else {})}},
    )
