"""Builds the extensions. All else about the package is in pyproject.toml.

An extension is a folder whose __init__.pyx includes the folder's other files: Cython generates much support code for
each module, and Python pays for each file that it loads.

An extension is compiled into build/release/extensions, and copied from there into a wheel or beside its source, so that
one compilation serves both. Contents decide whether it is up to date, not times: pip installs a new copy of Cython for
each build, and a file that a power loss cut short has the time of a whole one.

Environment, all optional:
  PHANTOMDB_DEBUG=1           the invariants build: bounds checks, assertions, object counts, symbols. It goes to
                              build/debug/lib (a whole package; put it on PYTHONPATH), never in place.
  PHANTOMDB_SANITIZE=address  as above with AddressSanitizer, in build/address/lib.
  PHANTOMDB_STRICT=1          warnings of the C compiler, and warnings and performance hints of Cython, are errors.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import gc
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from importlib.metadata import version
from pathlib import Path

from Cython.Build import cythonize
from Cython.Build.Dependencies import create_dependency_tree
from Cython.Compiler.Errors import CompileError
from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext
from setuptools.command.build_py import build_py

# With the links, which rglob() does not follow, so that the names are those that Python sees.
ROOTS = Path("phantomdb"), *(path for path in Path("phantomdb").iterdir() if path.is_symlink())
PROBES = "phantomdb.core._ext.storage.probes."  # for tests: left out of wheels
SHARED = "phantomdb._cython"  # Cython's support code, once for all extensions
JOBS = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
SANITIZER = os.environ.get("PHANTOMDB_SANITIZE", "")
CHECKED = bool(SANITIZER) or os.environ.get("PHANTOMDB_DEBUG") == "1"
STRICT = os.environ.get("PHANTOMDB_STRICT") == "1"
FLAVOUR = SANITIZER or ("debug" if CHECKED else "release")
BUILD = Path("build") / FLAVOUR
GENERATED, COMPILED = BUILD / "cython", BUILD / "extensions"

# The one place for directives; no source file sets its own.
DIRECTIVES = {
    "language_level": 3,
    "boundscheck": CHECKED,
    "wraparound": CHECKED,
    "cdivision": True,
    "initializedcheck": CHECKED,
    "embedsignature": True,
    "emit_code_comments": CHECKED,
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
        "-O1",
        "-g0",
        *(["-fno-plt"] if sys.platform == "linux" else []),
        "-DCYTHON_COMPRESS_STRINGS=0",
        '-DCYTHON_SMALL_CODE=__attribute__((cold, optimize("O0")))',
        "-Wno-unknown-attributes",
    ]
# Only the loops of search gain from -O3. The rest waits for memory or calls Python: at -O2 it takes half as long
# again to compile, and runs about 2 % faster.
SEARCH = "phantomdb.query.library._ext.search."
# What the engine does for each key is many small functions, which only -O2 inlines.
STEPS = tuple(f"phantomdb.core._ext.storage.{name}." for name in ("cursors", "engine", "memtable", "sstable", "tree"))
SAME_FLOATS = ["-ffp-contract=off", "-fno-math-errno"]  # every processor gives the same bytes: see distances.h
LINK = ["-pthread"]
if SANITIZER:
    COMPILE += [f"-fsanitize={SANITIZER}", "-fno-omit-frame-pointer"]
    LINK += [f"-fsanitize={SANITIZER}"]
COLLECT_AFTER = 1_000_000  # objects; with Python's default, Cython spends a quarter of its time collecting garbage


def sources(pattern: str) -> list[Path]:
    return sorted(path for root in ROOTS for path in root.rglob(pattern))


def extensions() -> list[Extension]:
    """The headers of support/ serve all extensions, and any other header those in its folder."""
    headers = sources("*.h")
    common = [header for header in headers if header.parent == Path("phantomdb/core/_ext/support")]
    files = {SHARED: [], **{".".join(path.with_suffix("").parts): [str(path)] for path in sources("__init__.pyx")}}
    return [
        Extension(
            name,
            paths,
            depends=sorted(map(str, used)),
            include_dirs=sorted({str(header.parent) for header in used}),
            extra_compile_args=COMPILE
            + (["-O3"] if name.startswith(SEARCH) and not CHECKED else [])
            + (["-O2"] if name.startswith(STEPS) and not CHECKED else [])
            + (SAME_FLOATS if name.startswith(SEARCH) else []),
            extra_link_args=LINK,
            libraries=["pthread", "dl"],
        )
        for name, paths in files.items()
        for used in [{*common, *(header for path in paths for header in Path(path).parent.glob("*.h"))}]
    ]


@contextlib.contextmanager
def captured_stderr() -> Iterator[list[str]]:
    """Holds back what this process and its children write to stderr. At the end it is printed, and is in the list."""
    lines: list[str] = []
    saved = os.dup(2)
    with tempfile.TemporaryFile("w+", errors="replace") as file:
        os.dup2(file.fileno(), 2)
        try:
            yield lines
        finally:
            sys.stderr.flush()
            os.dup2(saved, 2)
            os.close(saved)
            file.seek(0)
            lines += file
            sys.stderr.writelines(lines)


class Progress:
    """One line. A terminal gets it anew at each step; in a log it grows at each tenth."""

    def __init__(self, title: str, total: int) -> None:
        self.title, self.total, self.done = title, total, 0
        print(title, end="", flush=True)

    def advance(self, steps: int) -> None:
        before, now = 100 * self.done // self.total, 100 * (self.done + steps) // self.total
        self.done += steps
        if sys.stdout.isatty():
            print(f"\r{self.title} {now}%", end="", flush=True)
        elif now // 10 > before // 10:
            print(f" {now}%", end="", flush=True)

    def close(self) -> None:
        print(flush=True)


class Stamp:
    """A file beside a compiled extension: one hash of it and of all that it was made of, then the names of those files.
    To find them takes Cython seconds, so only a build that compiles asks it."""

    def __init__(self, extension: Extension, output: Path, options: object) -> None:
        declarations = [str(path) for name in extension.sources if (path := Path(name).with_suffix(".pxd")).exists()]
        self.output, self.inputs = output, [*extension.sources, *declarations, *extension.depends]
        self._path, self._options = output.with_suffix(".stamp"), repr((options, self.inputs)).encode()
        self._contents = b""

    def is_current(self) -> bool:
        try:
            expected, *names = self._path.read_text("utf-8").splitlines()
            return expected == self._hash(self._read(names))
        except (OSError, ValueError):
            return False

    def read_inputs(self) -> None:
        """Comes before the compilation, so that an edit in the meantime leaves the extension out of date."""
        tree = create_dependency_tree(quiet=True)
        used = {path for name in self.inputs if name.endswith(".pyx") for path in tree.all_dependencies(name)}
        own = [name for name in map(os.path.relpath, used) if name.startswith("phantomdb/")]
        self.inputs = sorted({*self.inputs, *own})
        self._contents = self._read(self.inputs)

    def write(self) -> None:
        self._path.write_text("\n".join([self._hash(self._contents), *self.inputs]), "utf-8")

    def _read(self, names: list[str]) -> bytes:
        return b"\0".join([self._options, *(Path(name).read_bytes() for name in names)])

    def _hash(self, contents: bytes) -> str:
        return hashlib.sha256(contents + self.output.read_bytes()).hexdigest()


class BuildExtensions(build_ext):
    """Translates what is out of date to C, compiles it, and copies all extensions to where the caller wants them."""

    build_lib: str
    extensions: list[Extension]

    def run(self) -> None:
        if CHECKED and self.inplace:
            raise SystemExit(f"a {FLAVOUR} build never goes in place; run: python setup.py build")
        self._remove_leftovers()
        # Looking for warnings takes time, and pip does not show them.
        self._warnings = ["-Werror"] if STRICT else [] if self.inplace or CHECKED else ["-w"]
        if not (self.inplace or CHECKED):
            self.extensions = [each for each in self.extensions if not each.name.startswith(PROBES)]
        target, self.build_lib = self.build_lib, str(COMPILED)
        super().run()
        self.build_lib = target
        if not self.inplace:
            self._copy_to(Path(target))

    def copy_extensions_to_source(self) -> None:
        self._copy_to(Path())

    def _copy_to(self, folder: Path) -> None:
        for extension in self.extensions:
            name = self.get_ext_filename(extension.name)
            compiled, target = COMPILED / name, folder / name
            if not target.exists() or target.read_bytes() != compiled.read_bytes():
                target.parent.mkdir(parents=True, exist_ok=True)
                target.unlink(missing_ok=True)  # a running program keeps the file that it has loaded
                shutil.copy(compiled, target)

    def _remove_leftovers(self) -> None:
        """Removes what was made of sources that have moved or gone: it could still be imported."""
        names = tuple(extension.name for extension in self.extensions)
        for path in (*BUILD.rglob("*.c"), *BUILD.rglob("*.so"), *sources("*.so")):
            if not ".".join((*path.parent.parts, path.name.partition(".")[0])).endswith(names):
                path.unlink()

    def build_extensions(self) -> None:
        stamps = {extension.name: self._stamp(extension) for extension in self.extensions}
        if not self.force and all(stamp.is_current() for stamp in stamps.values()):
            return
        # Any version of Cython will do, but only one: the extensions share its support code.
        made_by = COMPILED / f"cython-{version('cython')}"
        if self.force or not made_by.exists():
            shutil.rmtree(COMPILED, ignore_errors=True)
            COMPILED.mkdir(parents=True)
            made_by.touch()
        stale = [extension for extension in self.extensions if not stamps[extension.name].is_current()]
        jobs = min(self.parallel or JOBS, len(stale))
        title = f"   compiling {len(stale)} of {len(self.extensions)} extensions, {jobs} at a time:"
        with contextlib.closing(Progress(title, 3 * len(stale))) as progress:  # C takes twice as long as Cython
            for extension in stale:
                stamps[extension.name].read_inputs()
            complaints = self._translate(stale, jobs, progress)
            if complaints and STRICT:
                raise SystemExit("Cython complains, and in a strict build that is an error: see above")
            with ThreadPoolExecutor(jobs) as pool:
                for stamp in pool.map(self._compile, stale, [stamps[extension.name] for extension in stale]):
                    # Without a stamp a complaint comes again, so that a strict build sees it.
                    if not any(f"{Path(name).name}:" in complaints for name in stamp.inputs):
                        stamp.write()
                    progress.advance(2)

    def _stamp(self, extension: Extension) -> Stamp:
        options = DIRECTIVES, self.compiler.compiler_so, self.compiler.linker_so, extension.extra_compile_args, LINK
        return Stamp(extension, COMPILED / self.get_ext_filename(extension.name), options)

    def _translate(self, stale: list[Extension], jobs: int, progress: Progress) -> str:
        """Puts the generated C in place of each .pyx. Returns Cython's warnings and performance hints."""
        for extension in stale:  # Cython keeps a C file that it does not recognize, and copies headers by their times
            for name in (extension.name.replace(".", "/") + ".c", *extension.depends):
                (GENERATED / name).unlink(missing_ok=True)
        translate = functools.partial(
            cythonize,
            build_dir=str(GENERATED),
            compiler_directives=DIRECTIVES,
            force=True,
            quiet=True,
            shared_utility_qualified_name=SHARED,
        )
        modules = [copy.copy(extension) for extension in stale]
        for module in modules:  # or its classes would name a module that pickle cannot import
            module.name = module.name.removesuffix(".__init__")
        pool = ProcessPoolExecutor(jobs, initializer=gc.set_threshold, initargs=(COLLECT_AFTER,))
        with captured_stderr() as output, pool:
            try:
                for extension, (translated,) in zip(stale, pool.map(translate, modules), strict=True):
                    extension.sources = translated.sources
                    progress.advance(1)
            except CompileError as error:
                raise SystemExit(f"{error}: see above") from None
        return "".join(line for line in output if "performance hint:" in line or line.startswith("warning:"))

    def _compile(self, extension: Extension, stamp: Stamp) -> Stamp:
        stamp.output.unlink(missing_ok=True)  # else setuptools would go by its time
        extension.extra_compile_args += self._warnings
        self.build_extension(extension)
        return stamp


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
