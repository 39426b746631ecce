"""Our dataclasses beside those of the standard library: classes defined in the same words do the same."""
from __future__ import annotations

import copy
import dataclasses
import gc
import inspect
import sys
from itertools import product
from types import SimpleNamespace
from typing import Any

import pytest

from phantomdb.core._ext import dataclass as own


def definitions(kind: Any) -> SimpleNamespace:
    @kind.dataclass(frozen=True, slots=True)
    class Base:
        """What it is."""

        kind: str

    @kind.dataclass(frozen=True, slots=True)
    class Point(Base):
        x: int
        y: int = 0
        note: str = kind.field(default="", compare=False)

        def __post_init__(self) -> None:
            if self.x == 13:
                object.__setattr__(self, "note", "unlucky")

        @property
        def total(self) -> int:
            return self.x + self.y

    @kind.dataclass(frozen=True, slots=True)
    class Derived(Point):
        y: int = 1
        z: Any = None

        def __hash__(self) -> int:
            return 7

    @kind.dataclass(slots=True)
    class Mutable:
        a: int
        b: list[int] = kind.field(default_factory=list)

    @kind.dataclass(slots=True)
    class Computed:
        a: int
        b: int = kind.field(init=False)
        c: int = 3

        def __post_init__(self) -> None:
            self.b = self.a + self.c

    @kind.dataclass(frozen=True, slots=True, kw_only=True)
    class Named:
        a: int = kind.field(default=1, metadata={"unit": "s"})
        b: int

    @kind.dataclass(slots=True, eq=False)
    class Single:
        a: int = 1

    @kind.dataclass
    class Loose:
        a: int = 1

    @kind.dataclass(frozen=True, slots=True)
    class Empty:
        pass

    return SimpleNamespace(**{name: value for name, value in locals().items() if name != "kind"})


OWN, STANDARD = definitions(own), definitions(dataclasses)
NAMES = list(vars(OWN))


def outcome(action: Any, *arguments: Any, **named: Any) -> object:
    """What there is to see of a call."""
    try:
        return repr(action(*arguments, **named))
    except (TypeError, AttributeError, ValueError, RecursionError) as error:
        return type(error), str(error)


def pairs(name: str, *arguments: Any, **named: Any) -> tuple[Any, Any]:
    return getattr(OWN, name)(*arguments, **named), getattr(STANDARD, name)(*arguments, **named)


@pytest.mark.parametrize("name", NAMES)
def test_calls(name: str) -> None:
    positional = [(), ("k",), ("k", 1), ("k", 13), ("k", 1, 2), ("k", 1, 2, "n"), ("k", 1, 2, "n", 4, 5)]
    # a name that is equal and not the same object, as json gives them
    named: list[dict[str, Any]] = [
        {}, {"a": 1}, {"b": 2}, {"b": 2, "a": 1}, {"x": 3}, {"x": 3, "kind": "k"}, {"z": 5}, {"c": 6, "a": 1},
        {"".join(["no", "te"]): "x"}, {"wrong": 1}, {"a": 1, "wrong": 1}]
    for arguments, more in product(positional, named):
        assert outcome(getattr(OWN, name), *arguments, **more) == outcome(getattr(STANDARD, name), *arguments, **more)


def test_equality_and_hashes() -> None:
    for kind in (OWN, STANDARD):
        point = kind.Point("k", 1, 2, "one")
        assert point == kind.Point("k", 1, 2, "another")
        assert hash(point) == hash(kind.Point("k", 1, 2, "another"))
        assert point != kind.Point("k", 1, 3)
        assert point != kind.Derived("k", 1, 2)
        assert point != ("k", 1, 2)
        assert hash(kind.Derived("k", 1)) == 7
        assert kind.Derived("k", 1) == kind.Derived("k", 1)
        assert kind.Mutable(1) == kind.Mutable(1) != kind.Mutable(1, [2])
        assert outcome(hash, kind.Mutable(1)) == (TypeError, "unhashable type: 'Mutable'")
        assert kind.Single() != kind.Single()
        assert len({kind.Single(), kind.Single()}) == 2
        assert kind.Empty() == kind.Empty()
        nan = float("nan")                                       # the same object counts as equal, as in a tuple
        assert kind.Point("k", nan) == kind.Point("k", nan)


def test_frozen_ones_do_not_change() -> None:
    for point in pairs("Point", "k", 1):
        with pytest.raises(dataclasses.FrozenInstanceError, match="cannot assign to field 'x'"):
            point.x = 2
        with pytest.raises(dataclasses.FrozenInstanceError, match="cannot delete field 'x'"):
            del point.x
        assert point.x == 1
    for mutable in pairs("Mutable", 1):
        mutable.a = 2
        del mutable.b
        assert outcome(getattr, mutable, "b")[0] is AttributeError                   # type: ignore[index]
        with pytest.raises(AttributeError):
            mutable.unknown = 1


def test_functions_of_the_standard_library() -> None:
    for name in NAMES:
        one, other = getattr(OWN, name), getattr(STANDARD, name)
        assert dataclasses.is_dataclass(one)
        assert repr(dataclasses.fields(one)) == repr(dataclasses.fields(other))
        assert str(inspect.signature(one)) == str(inspect.signature(other))
        assert one.__match_args__ == other.__match_args__
        assert one.__qualname__ == other.__qualname__
    assert OWN.Base.__doc__ == "What it is."
    for point in pairs("Point", "k", 1, note="n"):
        assert dataclasses.asdict(point) == {"kind": "k", "x": 1, "y": 0, "note": "n"}
        assert repr(dataclasses.replace(point, y=5)) == outcome(type(point), "k", 1, 5, "n")


def test_functions_for_both_kinds() -> None:
    for point in pairs("Point", "k", 1, note="n"):
        assert own.is_dataclass(point)
        assert own.is_dataclass(type(point))
        assert [item.name for item in own.fields(point)] == ["kind", "x", "y", "note"]
        assert repr(own.replace(point, x=13)) == outcome(type(point), "k", 13)
        assert outcome(own.replace, point, wrong=1)[0] is TypeError                  # type: ignore[index]
    assert not own.is_dataclass(3)
    assert not own.is_dataclass(int)


def test_patterns() -> None:
    for kind in (OWN, STANDARD):
        match kind.Point("k", 1, 2):
            case kind.Point("k", x, y=2):
                assert x == 1
            case _:
                pytest.fail("does not match")


def test_copies() -> None:
    for name, arguments in (("Point", ("k", 1)), ("Mutable", (1, [2])), ("Computed", (1,)), ("Named", ())):
        one = getattr(OWN, name)(*arguments, **({"b": 2} if name == "Named" else {}))
        for copied in (copy.copy(one), copy.deepcopy(one)):
            assert copied == one
            assert copied is not one
    mutable = OWN.Mutable(1, [2])
    assert copy.deepcopy(mutable).b is not mutable.b


def test_classes_that_stand_on_one() -> None:
    class Plain(OWN.Point):                                                          # type: ignore[misc, name-defined]
        def __init__(self, x: int) -> None:
            super().__init__("plain", x, note="n")

    assert (Plain(3).kind, Plain(3).x, Plain(3).y, Plain(3).note) == ("plain", 3, 0, "n")

    @dataclasses.dataclass(frozen=True, slots=True)
    class Other(OWN.Point):                                                          # type: ignore[misc, name-defined]
        more: int = 4

    assert (Other("k", 1).total, Other("k", 1, more=5).more) == (1, 5)
    assert Other("k", 1) == Other("k", 1)


def test_nothing_is_held() -> None:
    value = object()
    count = sys.getrefcount(value)
    for _ in range(100):
        made = OWN.Point("k", value, note=value)
        hash(made), made == OWN.Point("k", value), repr(made), own.replace(made, y=value)
        outcome(OWN.Point, value, wrong=value)
    del made
    gc.collect()
    assert sys.getrefcount(value) == count


def test_depth_has_a_bound() -> None:
    def tree() -> Any:
        made: Any = None
        for _ in range(100_000):
            made = OWN.Point("k", made)
        return made

    one, other = tree(), tree()
    for action in (hash, repr, other.__eq__):
        assert outcome(action, one)[0] is RecursionError                             # type: ignore[index]
