"""The bounds of declared options."""

import dataclasses

import pytest

from phantomdb.core.errors import InvalidArgument


def bounded(kind):
    return [item for item in dataclasses.fields(kind) if "low" in item.metadata]


def check_bound(kind, item, side, **companions):
    """The bound itself is accepted, and the error for a value beyond it names the option and the bound."""
    bound = item.metadata[side]
    kind(**{item.name: bound, **companions})
    beyond = bound - 1 if side == "low" else bound + max(1, bound * 1e-9 if isinstance(bound, float) else 1)
    with pytest.raises(InvalidArgument) as caught:
        kind(**{item.name: beyond})
    assert item.name in str(caught.value)
    assert f"{bound:,}" in str(caught.value)
