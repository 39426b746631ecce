"""Dotted paths in decoded documents: read a value, or change it in a copy that shares everything else.

Only the containers along the path are copied, and the original document stays as it is.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, TypeAlias

from phantomdb.frontends.document.errors import BadValue, PathNotViable
from phantomdb.frontends.document.values import MISSING, Document
from phantomdb.query.values.numbers import capped_int

PADDING_MAX = 1_500_000  # elements that setting one beyond the end may add, as in MongoDB

# The elements of a document that `$[]` and `$[name]` stand for: positions, each with those chosen inside the element.
ChosenElements: TypeAlias = dict[int, "ChosenElements"]
Change = Callable[[Any], object]  # old value or MISSING -> new value, or MISSING to remove it


def get(document: object, steps: tuple[str, ...]) -> Any:
    """The value at a path, through objects by name and arrays by position; MISSING: there is none."""
    value = document
    for step in steps:
        if isinstance(value, dict):
            value = value.get(step, MISSING)
        elif isinstance(value, list) and step.isdecimal() and capped_int(step) < len(value):
            value = value[capped_int(step)]
        else:
            return MISSING
    return value


class Route:
    """The target of a change: steps, which may be `$[]` or `$[name]`, and the tests that choose elements for the
    latter. `is_lenient`: a step into a value without fields is no error, as for $unset."""

    def __init__(
        self,
        steps: tuple[str, ...],
        chosen: Mapping[str, Callable[[object], bool]],
        creates: bool,
        is_lenient: bool = False,
    ) -> None:
        self.steps, self.chosen, self.creates, self.is_lenient = steps, chosen, creates, is_lenient
        # the last step that chooses elements
        self._last = max((index for index, step in enumerate(steps) if step.startswith("$[")), default=-1)

    def picked(self, document: object) -> ChosenElements:
        """The elements of a document that the steps choose."""
        return self._picked(document, 0)

    def _picked(self, value: object, index: int) -> ChosenElements:
        if index > self._last:
            return {}
        step = self.steps[index]
        if not step.startswith("$["):
            return self._picked(get(value, (step,)), index + 1)
        if not isinstance(value, list):
            return {}
        test = self.chosen.get(step[2:-1])
        return {
            position: self._picked(item, index + 1) for position, item in enumerate(value) if test is None or test(item)
        }

    def paths(self, picked: ChosenElements, index: int = 0) -> Iterator[tuple[str, ...]]:
        """The paths, with positions in place of the steps that choose elements."""
        if index > self._last:
            yield self.steps[index:]
        elif not self.steps[index].startswith("$["):
            yield from ((self.steps[index], *path) for path in self.paths(picked, index + 1))
        else:
            for position, below in picked.items():
                yield from ((str(position), *path) for path in self.paths(below, index + 1))

    def change(self, document: object, change: Change, picked: ChosenElements | None = None) -> Any:
        """A changed copy, or the document itself if nothing changed. `picked`: elements that were chosen before other
        changes. Raises PathNotViable if a step leads into a value without fields."""
        return self._change(document, 0, self.picked(document) if picked is None else picked, change)

    def _change(self, value: object, index: int, picked: ChosenElements, change: Change) -> object:
        if index == len(self.steps):
            return change(value)
        step = self.steps[index]
        if step.startswith("$["):
            return self._elements(value, index, picked, change)
        if isinstance(value, dict):
            return self._member(value, step, index, picked, change)
        if isinstance(value, list):
            return self._element(value, step, index, picked, change)
        return self._not_viable(value, index)

    def _not_viable(self, value: object, index: int) -> object:
        self._require_no_elements(index)
        if self.is_lenient:
            return value
        raise PathNotViable(
            f"Cannot {'create' if self.creates else 'use'} field '{self.steps[index]}' in element "
            f"{{{self.steps[index - 1]}: {_shown(value)}}}"
        )

    def _require_no_elements(self, missing: int) -> None:
        """Raises BadValue if a step that chooses array elements follows the step `missing`, which has found nothing."""
        if missing < self._last:
            end = next(index for index in range(missing, self._last + 1) if self.steps[index].startswith("$["))
            raise BadValue(
                f"The path '{'.'.join(self.steps[:end])}' must exist in the document in order to apply array updates."
            )

    def _member(self, value: Document, name: str, index: int, picked: ChosenElements, change: Change) -> object:
        old = value.get(name, MISSING)
        if old is MISSING and index + 1 < len(self.steps):
            self._require_no_elements(index)
            if not self.creates:
                return value
            new = self._change({}, index + 1, picked, change)
        else:
            new = self._change(old, index + 1, picked, change)
        if new is old:
            return value
        copy = dict(value)
        if new is MISSING:
            del copy[name]
        else:
            copy[name] = new
        return copy

    def _element(self, value: list[object], step: str, index: int, picked: ChosenElements, change: Change) -> object:
        if not step.isdecimal():
            return self._not_viable(value, index)
        position = capped_int(step)
        is_last = index + 1 == len(self.steps)
        if position >= len(value):
            self._require_no_elements(index)
            if not self.creates:
                return value
            if position - len(value) > PADDING_MAX:
                raise BadValue(f"can't backfill more than {PADDING_MAX} elements")
            new = self._change(MISSING if is_last else {}, index + 1, picked, change)
            if new is MISSING:
                return value
            return [*value, *[None] * (position - len(value)), new]
        old = value[position]
        new = self._change(old, index + 1, picked, change)
        if new is old:
            return value
        copy = list(value)
        copy[position] = None if new is MISSING else new  # an array keeps its length
        return copy

    def _elements(self, value: object, index: int, picked: ChosenElements, change: Change) -> object:
        if not isinstance(value, list):
            raise BadValue(
                f"Cannot apply array updates to non-array element {self.steps[index - 1] if index else ''}: "
                f"{_shown(value)}"
            )
        copy: list[object] | None = None
        for position, below in picked.items():
            old = value[position]
            new = self._change(old, index + 1, below, change)
            if new is not old:
                copy = list(value) if copy is None else copy
                copy[position] = None if new is MISSING else new
        return value if copy is None else copy


def _shown(value: object) -> str:
    return f"{value!r:.80}"
