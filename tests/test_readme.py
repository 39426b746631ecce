"""The README's example prints what it shows. cibuildwheel runs this file alone, against each installed wheel."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path


def test_the_readme_shows_what_its_example_prints(tmp_path: Path) -> None:
    page = (Path(__file__).parent.parent / "README.md").read_text("utf-8")
    program = "".join(re.findall(r"^```python\n(.*?)^```", page, re.MULTILINE | re.DOTALL))
    printed = subprocess.run(
        [sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, check=True
    ).stdout
    assert printed and f"```text\n{printed}```" in page
