"""Builds the extensions: the .pyx files of the folders named _ext. All else about the package is in pyproject.toml.

Environment, all optional:
  PHANTOMDB_DEBUG=1           the invariants build: bounds checks, assertions, object counts, symbols. It goes to
                              build/debug/lib (a whole package; put it on PYTHONPATH), never in place.
  PHANTOMDB_SANITIZE=address  as above with AddressSanitizer, in build/address/lib.
  PHANTOMDB_STRICT=1          warnings of the C compiler, and warnings and performance hints of Cython, are errors.
"""

from __future__ import annotations

import contextlib
import gc
import os
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from Cython.Build import cythonize
from Cython.Compiler.Errors import CompileError
from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext
from setuptools.command.build_py import build_py

# Through the links, as Python sees them.
PACKAGES = "core", "cluster", "protocol", "frontends/postgres", "frontends/sql"
SOURCES = tuple(Path("phantomdb", package, "_ext") for package in PACKAGES)
PROBES = "phantomdb.core._ext.storage.probes."  # for tests: built in place and in the checked builds only
SHARED = "phantomdb._cython"  # Cython's support code, once for all extensions
JOBS = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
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
    "auto_pickle": False,  # much code for each class; one that is copied asks for it
}
# What the generated code cannot avoid is silenced; everything else that -Wall finds is ours to mend.
COMPILE = [
    "-std=gnu11",
    "-fno-strict-aliasing",
    "-fvisibility=hidden",
    "-Wall",
    "-Wno-unused-function",
    "-Wno-unused-variable",
    "-Wno-sign-compare",
    "-Wno-maybe-uninitialized",
]
if CHECKED:
    COMPILE += ["-O1", "-g", "-DPHANTOMDB_DEBUG=1", "-UNDEBUG"]
else:
    # What runs once, at import, is long and not worth optimizing. Clang does not know the attribute.
    COMPILE += [
        "-O2",
        "-g0",
        *(["-fno-plt"] if sys.platform == "linux" else []),
        "-DCYTHON_COMPRESS_STRINGS=0",
        '-DCYTHON_SMALL_CODE=__attribute__((cold, optimize("O0")))',
        "-Wno-unknown-attributes",
    ]
# Loops over bytes gain from -O3. The other extensions mostly call Python, and would only take longer to compile.
# Less than this costs speed: with -O2 for these and less inlining, a statement takes 4 to 6 % more instructions.
SEARCH = "phantomdb.core._ext.search."
PLAIN_C = "phantomdb.core._ext.storage.", "phantomdb.core._ext.values.", SEARCH
SAME_FLOATS = ["-ffp-contract=off", "-fno-math-errno"]  # every processor gives the same bytes: see distances.h
LINK = ["-pthread"]
LAST_LINE = b"#endif /* Py_PYTHON_H */\n"  # of the C that Cython generates
HEAD_BYTES, MACH_O_SEGMENT = 1 << 16, 0x19
if SANITIZER:
    COMPILE += [f"-fsanitize={SANITIZER}", "-fno-omit-frame-pointer"]
    LINK += [f"-fsanitize={SANITIZER}"]
if STRICT:
    COMPILE += ["-Werror"]
gc.set_threshold(1_000_000)  # else Cython spends a quarter of its time in collections


def stated_size(head: bytes) -> int:
    """How long a shared library is at least, by its first bytes. Raises ValueError or struct.error if it is none."""
    if head.startswith(b"\x7fELF"):  # the table of sections comes last
        (sections_at,), (size, count) = struct.unpack_from("=Q", head, 40), struct.unpack_from("=HH", head, 58)
        return int(sections_at + size * count)
    if head.startswith(b"\xcf\xfa\xed\xfe"):  # Mach-O: commands, some of which name segments of the file
        position, end = 32, 0
        for _ in range(struct.unpack_from("<I", head, 16)[0]):
            command, size = struct.unpack_from("<II", head, position)
            if command == MACH_O_SEGMENT:
                end = max(end, sum(struct.unpack_from("<QQ", head, position + 40)))
            position += size
        return end
    if head.startswith(b"\xca\xfe\xba\xbe"):  # Mach-O for several processors: where each part lies
        (count,) = struct.unpack_from(">I", head, 4)
        return int(max(sum(struct.unpack_from(">II", head, 16 + 20 * part)) for part in range(count)))
    raise ValueError("no shared library")


def is_whole(path: Path) -> bool:
    """Whether generated C or an extension has its end. What a killed build or a power loss cut short has the time of
    one that is up to date."""
    with path.open("rb") as file:
        if path.suffix == ".c":
            file.seek(max(0, path.stat().st_size - len(LAST_LINE)))
            return file.read() == LAST_LINE
        try:
            return path.stat().st_size >= stated_size(file.read(HEAD_BYTES))
        except (ValueError, struct.error):
            return False


def sources(pattern: str) -> list[Path]:
    return sorted(path for folder in SOURCES for path in folder.rglob(pattern))


def extensions() -> list[Extension]:
    """The headers of storage/ serve all extensions, and any other header those in its folder."""
    headers = sources("*.h")
    common = [header for header in headers if header.parent.name == "storage"]
    files = {SHARED: [], **{".".join(path.with_suffix("").parts): [str(path)] for path in sources("*.pyx")}}
    return [
        Extension(
            name,
            paths,
            depends=sorted(map(str, used)),
            include_dirs=sorted({str(header.parent) for header in used}),
            extra_compile_args=COMPILE
            + (["-O3"] if name.startswith(PLAIN_C) and not CHECKED else [])
            + (SAME_FLOATS if name.startswith(SEARCH) else []),
            extra_link_args=LINK,
            libraries=["pthread", "dl"],
        )
        for name, paths in files.items()
        for used in [{*common, *(header for path in paths for header in Path(path).parent.glob("*.h"))}]
    ]


class BuildExtensions(build_ext):
    """Cython, then C, both in parallel; generated C stays below build/."""

    parallel: int | bool | None
    extensions: list[Extension]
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
        elif not CHECKED:
            self.extensions = [extension for extension in self.extensions if not extension.name.startswith(PROBES)]
        self._remove_leftovers()
        started = time.time()
        if not any(BUILD.rglob("*.c")):
            print(f"   translating {len(self.extensions)} extensions to C, {JOBS} at a time", flush=True)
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

    def _remove_leftovers(self) -> None:
        """Removes files that were cut short, and extensions whose source has moved: they could still be imported."""
        names = tuple(extension.name for extension in extensions())
        for path in (*BUILD.rglob("*.c"), *BUILD.rglob("*.so"), *sources("*.so"), *Path("phantomdb").glob("*.so")):
            module = ".".join((*path.parent.parts, path.name.partition(".")[0]))
            if not (module.endswith(names) and is_whole(path)):
                path.unlink()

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
                    generated = cythonize(
                        self.extensions,
                        nthreads=JOBS,
                        build_dir=str(BUILD / "cython"),
                        compiler_directives=DIRECTIVES,
                        force=self.force,
                        cache=IS_CACHED,
                        shared_utility_qualified_name=SHARED,
                    )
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


class BuildPython(build_py):
    """Adds the console's libraries to the package. Without npm their program says so, and the build goes on."""

    def run(self) -> None:
        subprocess.run([sys.executable, "phantomdb/server/console/libraries/__main__.py"], check=False)
        super().run()


if __name__ == "__main__":
    setup(
        ext_modules=extensions(),
        cmdclass={"build_ext": BuildExtensions, "build_py": BuildPython},
        # an invariants build is found at a fixed place; a release build where setuptools puts it
        options={"build": {"build_base": str(BUILD), **({"build_lib": str(BUILD / "lib")} if CHECKED else {})}},
    )
