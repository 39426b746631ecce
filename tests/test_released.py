"""Every name that a release has documented can still be imported from the same module, with the same parameters."""

from __future__ import annotations

import inspect
from functools import reduce
from importlib import import_module
from pathlib import Path

import pytest

_, *SECTIONS = (Path(__file__).parent / "samples" / "released-names.txt").read_text("utf-8").split("\n[")
NAMES = dict(section.split("]\n") for section in SECTIONS)


@pytest.mark.parametrize("module", NAMES)
def test_released_names_and_parameters_still_exist(module: str) -> None:
    for line in NAMES[module].splitlines():
        path, *parameters = line.split()
        thing = reduce(getattr, path.split("."), import_module(module))
        if parameters:
            assert set(parameters) <= inspect.signature(thing).parameters.keys(), path
