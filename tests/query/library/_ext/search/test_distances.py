"""The kernels of this processor give the bytes of their plain twins. tests/test_platforms.py emulates others."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support import kernels


@pytest.mark.slow
@pytest.mark.heavy
def test_all_kernels_give_the_same_bytes(tmp_path: Path) -> None:
    (tmp_path / "kernels.c").write_text(kernels.PROGRAM)
    subprocess.run(["cc", *kernels.OPTIONS, "kernels.c", "-o", "kernels"], cwd=tmp_path, check=True)
    assert subprocess.check_output([tmp_path / "kernels"], text=True).split()[1::2] == [kernels.DIGEST] * 2
