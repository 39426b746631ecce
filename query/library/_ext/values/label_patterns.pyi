"""Matches the labels of an ltree against the steps of an lquery."""

from collections.abc import Callable
from typing import Self, final

@final
class LabelStep:
    """Takes from `least` to `most` labels that pass one of the tests, or none if it `is_negated`. Without tests it
    takes any labels."""

    def __new__(cls, least: int, most: int, tests: tuple[Callable[[str], bool], ...], is_negated: bool) -> Self: ...

def take_all(steps: tuple[LabelStep, ...], path: str, check: Callable[[], None]) -> bool:
    """Whether the steps, one after the other, can take the whole path. For a long one, `check` is called before each
    step, and may raise."""
