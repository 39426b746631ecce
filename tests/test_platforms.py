"""The extensions compile for machines that we do not have, by zig: Apple silicon, and Linux on arm64."""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from phantomdb.protocol import sockets
from tests.support import kernels
from tests.support.paths import ROOT

pytestmark = [pytest.mark.long, pytest.mark.needs("installation")]

GENERATED = ROOT / "build" / "release" / "cython"
HEADERS = [ROOT / "core/_ext/support", ROOT / "query/library/_ext/search"]
APPLE, ARM = "aarch64-macos", "aarch64-linux-musl"

# It ends with 0 if the processor's instructions give the check value of RFC 3720, by whole words and by single bytes.
CHECKSUM = """
#include "platform.h"
int main(void) { return !(crc32c_in_hardware() && crc32c_hardware(0, "123456789", 9) == 0xE3069283); }
"""


def compiled(target: str, source: Path, output: Path, *options: str) -> Path:
    command = [
        sys.executable,
        "-m",
        "ziglang",
        "cc",
        "-target",
        target,
        "-std=gnu11",
        "-g0",
        "-fno-sanitize=undefined",
        *(f"-I{folder}" for folder in HEADERS),
        "-Werror=implicit-function-declaration",
        *options,
        str(source),
        "-o",
        str(output),
    ]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{source.name}\n{done.stderr[-4000:]}"
    return output


def written(folder: Path, text: str) -> Path:
    (folder / "program.c").write_text(text)
    return folder / "program.c"


def test_every_extension_compiles_for_apple_silicon(tmp_path: Path) -> None:
    """Against the headers of macOS, but with this machine's Python.h."""
    sources = sorted(GENERATED.rglob("*.c"))
    assert len(sources) > 30

    def check(number: int) -> None:
        compiled(APPLE, sources[number], tmp_path / f"{number}.o", "-c", "-O0", f"-I{sysconfig.get_path('include')}")

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(check, range(len(sources))))


def test_macos_has_the_calls_and_numbers_that_we_count_on(tmp_path: Path) -> None:
    """system.h would do without F_FULLFSYNC in silence, and Python has no names for the credentials of a peer."""
    program = f"""
        #include "system.h"
        #include <stddef.h>
        #include <sys/ucred.h>
        #include <sys/un.h>
        _Static_assert(F_FULLFSYNC && F_PREALLOCATE, "files");
        _Static_assert(SOL_LOCAL == {sockets.SOL_LOCAL} && LOCAL_PEERCRED == {sockets.LOCAL_PEERCRED}, "option");
        _Static_assert(sizeof(struct xucred) == {sockets.XUCRED_BYTES} && offsetof(struct xucred, cr_uid) == 4, "user");
        _Static_assert(sizeof(((struct sockaddr_un *)0)->sun_path) > {sockets.PATH_BYTES_MAX}, "path");
    """
    compiled(APPLE, written(tmp_path, program), tmp_path / "program.o", "-c")


@pytest.mark.parametrize("target", [APPLE, ARM])
def test_arm64_gets_its_crc_instructions(target: str, tmp_path: Path) -> None:
    assembly = compiled(target, written(tmp_path, CHECKSUM), tmp_path / "program.s", "-S", "-O1").read_text()
    assert "crc32cx" in assembly and "crc32cb" in assembly


@pytest.mark.needs("qemu")
def test_arm64_computes_the_same_checksum(tmp_path: Path) -> None:
    program = compiled(ARM, written(tmp_path, CHECKSUM), tmp_path / "program", "-O2")
    subprocess.run(["qemu-aarch64", program], check=True)


@pytest.mark.needs("qemu")
def test_arm64_computes_the_same_distances(tmp_path: Path) -> None:
    program = compiled(ARM, written(tmp_path, kernels.PROGRAM), tmp_path / "program", *kernels.OPTIONS)
    printed = subprocess.check_output(["qemu-aarch64", program], text=True)
    assert printed.split() == ["plain", kernels.DIGEST, "neon", kernels.DIGEST]


@pytest.mark.needs("qemu")
@pytest.mark.skipif(os.uname().machine != "x86_64", reason="only for x86-64")
def test_one_build_chooses_its_kernels_by_the_processor(tmp_path: Path) -> None:
    """By this machine's compiler: a program of zig's finds no AVX2 on any processor."""
    subprocess.run(["cc", *kernels.OPTIONS, written(tmp_path, kernels.PROGRAM), "-o", tmp_path / "program"], check=True)
    for processor, chosen in ("Nehalem", "plain"), ("max", "avx2"):
        printed = subprocess.check_output(["qemu-x86_64", "-cpu", processor, tmp_path / "program"], text=True)
        assert printed.split()[2:] == [chosen, kernels.DIGEST]
