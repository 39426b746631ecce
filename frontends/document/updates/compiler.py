"""Updates of MongoDB, checked once and applied to any number of documents.

    update = compile_update({"$inc": {"n": 1}}, array_filters=None)
    update.apply(document, position)        a changed copy; `position`: Filter.position, for `$` in a path
    update.insert(filter)                   the document that an upsert inserts

An update has one of three forms: operators, a replacement, a pipeline. A copy shares unchanged values with the original
document. To see whether a document changed, compare the encodings.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from msgspec import Struct

from phantomdb.frontends.document import values
from phantomdb.frontends.document.collation import collated
from phantomdb.frontends.document.errors import (
    BadValue,
    ConflictingUpdateOperators,
    DollarPrefixedFieldName,
    EmptyFieldName,
    FailedToParse,
    ImmutableField,
    InvalidOptions,
    NotSingleValueField,
    of_some_depth,
)
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.paths import ChosenElements, Route, get
from phantomdb.frontends.document.updates.operators import OPERATORS, Operation, set_
from phantomdb.frontends.document.values import MISSING, Document, stored
from phantomdb.query.values.numbers import capped_int

Specification = Mapping[str, Any] | Sequence[Mapping[str, Any]]
_PIPELINE_STAGES = ("$set", "$addFields", "$unset", "$project", "$replaceRoot", "$replaceWith")


class Update:
    """One of the three forms."""

    needs_position = False  # whether a path has `$`
    gives_all = False  # whether it replaces the whole document
    paths: tuple[str, ...] | None = None  # that it may change; None: any

    def apply(self, document: Document, position: int | None = None) -> Document:
        """A changed copy. Raises ImmutableField if the update would change _id."""
        changed = self.change(document, position, False)
        _check_id(document, changed)
        return changed

    def insert(self, filter_: Filter) -> Document:
        """The document of an upsert; it has no _id if neither filter nor update gives one."""
        start = upsert_start(filter_, self.is_replacement())
        changed = self.change(start, None, True)
        _check_id(start, changed)
        return {"_id": changed["_id"], **changed} if "_id" in changed else changed

    def change(self, document: Document, position: int | None, is_insert: bool) -> Document:
        raise NotImplementedError

    def is_replacement(self) -> bool:
        return False


def _is_same(old: object, new: object) -> bool:
    with collated(None):
        return values.equal(old, new)


def _check_id(before: Document, after: Document) -> None:
    old, new = before.get("_id", MISSING), after.get("_id", MISSING)
    if new is not old and old is not MISSING and (new is MISSING or not _is_same(old, new)):
        raise ImmutableField("Performing an update on the path '_id' would modify the immutable field '_id'")


@of_some_depth
def compile_update(
    update: Specification,
    array_filters: Sequence[Mapping[str, object]] | None = None,
    variables: Mapping[str, object] | None = None,
) -> Update:
    """Raises MongoDB's errors: FailedToParse for an unknown operator, ConflictingUpdateOperators and so on.
    `variables`: those of `let`, for a pipeline."""
    if isinstance(update, list | tuple):
        if array_filters:
            raise FailedToParse("arrayFilters may not be specified for pipeline-syle updates")
        return PipelineUpdate(update, variables or {})
    if not isinstance(update, Mapping):
        raise TypeError(f"update must be an instance of dict or list, not {type(update).__name__}")
    first = next(iter(update), "")
    if not array_filters and (fast := fast_update(update)) is not None:
        return fast
    if first.startswith("$"):
        return OperatorUpdate(update, array_filters or ())
    if array_filters:
        raise FailedToParse("arrayFilters may not be specified for a replacement")
    return ReplacementUpdate(update)


# -------------------------------------------------------------------- replacements and pipelines


class ReplacementUpdate(Update):
    gives_all = True

    def __init__(self, replacement: Mapping[str, Any]) -> None:
        for name in replacement:
            if name.startswith("$"):
                raise DollarPrefixedFieldName(
                    f"The dollar ($) prefixed field '{name}' is not allowed in the context "
                    "of an update's replacement document."
                )
        self.replacement: Document = stored(dict(replacement))

    def change(self, document: Document, position: int | None, is_insert: bool) -> Document:
        if "_id" in document and "_id" not in self.replacement:
            return {"_id": document["_id"], **self.replacement}
        if "_id" in self.replacement:
            return {"_id": self.replacement["_id"], **self.replacement}
        return dict(self.replacement)

    def is_replacement(self) -> bool:
        return True


class PipelineUpdate(Update):
    gives_all = True

    def __init__(self, stages: Sequence[Mapping[str, object]], variables: Mapping[str, object]) -> None:
        from phantomdb.frontends.document.stages.compiler import Context, compile_pipeline

        for stage in stages:
            name = next(iter(stage), "")
            if name not in _PIPELINE_STAGES:
                raise InvalidOptions(f"{name} is not allowed to be used within an update")
        self.run = compile_pipeline(stages, Context(variables=dict(variables)))

    def change(self, document: Document, position: int | None, is_insert: bool) -> Document:
        changed: Document = next(iter(self.run([document])))
        if "_id" in document and "_id" not in changed:
            changed = {"_id": document["_id"], **changed}  # a pipeline that leaves _id out keeps it
        return changed


# -------------------------------------------------------------------- one field

_FAST = {"$set": (str, int, float, bool), "$inc": (int, float)}


def fast_update(update: object) -> FastUpdate | None:
    """Returns the fast implementation of an update with one operator and one field; None for any other update."""
    if type(update) is not dict or len(update) != 1:
        return None
    ((operator, fields),) = update.items()
    if operator not in _FAST or type(fields) is not dict or len(fields) != 1:
        return None
    ((path, value),) = fields.items()
    if type(value) not in _FAST[operator] or type(path) is not str or "$" in path:
        return None
    steps = path.split(".")
    if "" in steps or steps[0] == "_id" or any(step.isdigit() for step in steps):
        return None
    return FastUpdate(update, operator == "$inc", steps, value)


class FastUpdate(Update):
    """$set or $inc of one field with a plain value, in an object. OperatorUpdate does all else."""

    def __init__(self, update: Mapping[str, object], is_sum: bool, steps: list[str], value: Any) -> None:
        self._update, self._is_sum, self._steps, self._value = update, is_sum, steps, value
        self.paths = (".".join(steps),)

    def apply_plain(self, document: Document) -> Document:
        """apply() without the check of _id, which cannot change."""
        return self.change(document, None, False)

    def change(self, document: Document, position: int | None, is_insert: bool) -> Document:
        changed = inner = dict(document)
        *outer, last = self._steps
        for step in outer:
            member = inner.get(step)
            if type(member) is not dict:
                return self._by_operators(document, position, is_insert)
            member = inner[step] = dict(member)
            inner = member
        value = self._value
        if self._is_sum:
            old: Any = inner.get(last, 0)
            if type(old) is not type(value) or (
                type(old) is int and not (-1 << 31 <= old < 1 << 31 and -1 << 31 <= value < 1 << 31)
            ):  # longs have rules of their own
                return self._by_operators(document, position, is_insert)
            value = old + value
        inner[last] = value
        return changed

    def _by_operators(self, document: Document, position: int | None, is_insert: bool) -> Document:
        return OperatorUpdate(self._update, ()).change(document, position, is_insert)


# -------------------------------------------------------------------- operators


class _Step(Struct, frozen=True):
    path: str
    steps: tuple[str, ...]
    operation: Operation
    route: Route
    is_only_insert: bool = False
    source: tuple[str, ...] | None = None  # of $rename


class OperatorUpdate(Update):
    def __init__(self, update: Mapping[str, object], array_filters: Sequence[Mapping[str, object]]) -> None:
        self.chosen = _compile_array_filters(array_filters)
        used: set[str] = set()
        steps: list[_Step] = []
        for operator, fields in update.items():
            if operator not in OPERATORS and operator != "$rename":
                raise FailedToParse(
                    f"Unknown modifier: {operator}. Expected a valid update modifier or pipeline-style "
                    "update specified as an array"
                )
            if not isinstance(fields, Mapping):
                raise FailedToParse(
                    "Modifiers operate on fields but we found type "
                    f"{values.type_name(fields)} instead. For example: {{$mod: {{<field>: ...}}}} not "
                    f"{{{operator}: {fields!r:.40}}}"
                )
            for path, value in fields.items():
                used.update(self._check_path(path))
                if operator == "$rename":
                    steps.append(self._rename(path, value))
                    continue
                operation, names = OPERATORS[operator](path, value), tuple(path.split("."))
                steps.append(_Step(path, names, operation, self._route(names, operation), operator == "$setOnInsert"))
        for name in self.chosen:
            if name not in used:
                raise FailedToParse(f"The array filter for identifier '{name}' was not used in the update")
        _check_conflicts([step.steps for step in steps] + [step.source for step in steps if step.source])
        self.steps = sorted(steps, key=lambda step: _path_order(step.steps))
        self.paths = tuple(
            path for step in self.steps for path in ([step.path, ".".join(step.source)] if step.source else [step.path])
        )
        self.needs_position = any("$" in step.steps for step in self.steps)
        self.has_elements = any(name.startswith("$") for step in self.steps for name in step.steps)

    def _route(self, names: tuple[str, ...], operation: Operation) -> Route:
        return Route(names, self.chosen, operation.creates, operation.is_lenient)

    def _check_path(self, path: str) -> list[str]:
        """The names of array filters in a path."""
        if not isinstance(path, str):
            raise TypeError(f"a path in an update must be str, not {type(path).__name__}")
        if not path:
            raise EmptyFieldName("An empty update path is not valid.")
        used = []
        steps = path.split(".")
        for index, step in enumerate(steps):
            if not step:
                raise EmptyFieldName(f"The update path '{path}' contains an empty field name, which is not allowed.")
            if step.startswith("$[") and step.endswith("]"):
                name = step[2:-1]
                if name:
                    if name not in self.chosen:
                        raise BadValue(f"No array filter found for identifier '{name}' in path '{path}'")
                    used.append(name)
            elif step.startswith("$") and step not in ("$", "$id", "$ref", "$db"):
                raise DollarPrefixedFieldName(
                    f"The dollar ($) prefixed field '{step}' in '{path}' is not valid for storage."
                )
            if index == 0 and step.startswith("$"):
                raise BadValue(
                    f"Cannot have positional operator (i.e. '$') element in the first position in path '{path}'"
                )
        if steps.count("$") > 1:
            raise BadValue(f"Too many positional (i.e. '$') elements found in path '{path}'")
        return used

    def _rename(self, source: str, target: object) -> _Step:
        if not isinstance(target, str):
            raise BadValue(f"The 'to' field for $rename must be a string: {source}: {target!r:.60}")
        self._check_path(target)
        if f"{source}.".startswith(f"{target}.") or target.startswith(f"{source}."):
            raise BadValue(
                f"The source and target field for $rename must differ, and must not be on the same path: "
                f'{source}: "{target}"'
            )
        steps = [tuple(path.split(".")) for path in (source, target)]
        for path, path_steps in zip((source, target), steps, strict=True):
            if any(step.startswith("$") for step in path_steps):
                raise BadValue(f"The source and target field for $rename may not be dynamic: {path}")
        return _Step(target, steps[1], Operation(lambda old: old), Route(steps[1], {}, True), source=steps[0])

    def change(self, document: Document, position: int | None, is_insert: bool) -> Document:
        routes: Iterable[tuple[Route, ChosenElements]] = ((step.route, {}) for step in self.steps)
        if self.has_elements:
            routes = self._routes(document, position)
        for step, (route, picked) in zip(self.steps, routes, strict=True):
            if step.is_only_insert and not is_insert:  # it changes nothing, but its arrays must exist
                Route(route.steps, self.chosen, False, True).change(document, lambda old: old, picked)
            elif step.source is not None:
                document = self._renamed(document, step.source, step.steps)
            else:
                document = route.change(document, step.operation.change, picked)
        return document

    def _routes(self, document: Document, position: int | None) -> list[tuple[Route, ChosenElements]]:
        """The routes of all steps, with the elements that they choose in the document before any change."""
        routes = []
        for step in self.steps:
            route = step.route
            if "$" in step.steps:
                if position is None or position < 0:
                    raise BadValue("The positional operator did not find the match needed from the query.")
                names = tuple(str(position) if name == "$" else name for name in step.steps)
                route = self._route(names, step.operation)
            routes.append((route, route.picked(document)))
        if len(routes) > 1:
            _check_conflicts(path for route, picked in routes for path in route.paths(picked))
        return routes

    def _renamed(self, document: Document, source: tuple[str, ...], target: tuple[str, ...]) -> Document:
        value = get(document, source)
        if value is MISSING:
            unchanged: Document = Route(source, {}, False).change(document, lambda old: old)  # PathNotViable
            return unchanged
        for steps, role in ((source, "source"), (target, "destination")):
            for length in range(1, len(steps)):
                if isinstance(get(document, steps[:length]), list):
                    raise BadValue(
                        f"The {role} field cannot be an array element, '{'.'.join(steps)}' in doc has an "
                        f"array field called '{steps[length - 1]}'"
                    )
        document = Route(source, {}, False).change(document, lambda _old: MISSING)
        changed: Document = Route(target, {}, True).change(document, lambda _old: value)
        return changed


def _path_order(steps: tuple[str, ...]) -> list[tuple[int, int, str]]:
    """A key for the order in which fields are added: names by their letters, numbers by their value."""
    return [(0, capped_int(step), "") if step.isdecimal() else (1, 0, step) for step in steps]


def _check_conflicts(paths: Iterable[tuple[str, ...]]) -> None:
    """Raises ConflictingUpdateOperators if a path equals another or leads into it, or if an array has both chosen
    elements and other paths."""
    seen: set[tuple[str, ...]] = set()
    takes_elements: dict[tuple[str, ...], bool] = {}
    for path in sorted(paths):
        for length in range(1, len(path) + 1):
            if path[:length] in seen or takes_elements.setdefault(
                path[: length - 1], path[length - 1].startswith("$[")
            ) != path[length - 1].startswith("$["):
                at = path[:length] if path[:length] in seen else path[: length - 1]
                raise ConflictingUpdateOperators(
                    f"Updating the path '{'.'.join(path)}' would create a conflict at '{'.'.join(at)}'"
                )
        seen.add(path)


def _compile_array_filters(array_filters: Sequence[Mapping[str, object]]) -> dict[str, Callable[[object], bool]]:
    chosen: dict[str, Callable[[object], bool]] = {}
    for item in array_filters:
        if not isinstance(item, Mapping):
            raise TypeError(f"an array filter must be an instance of dict, not {type(item).__name__}")
        names = _top_names(item)
        if len(names) != 1:
            raise FailedToParse(
                "Error parsing array filter: Expected a single top-level field name, found "
                f"{', '.join(map(repr, sorted(names))) or 'none'}"
            )
        (name,) = names
        if not (name[:1].islower() and name.isalnum()):
            raise BadValue(
                "Error parsing array filter: The top-level field name must be an alphanumeric string "
                f"beginning with a lowercase letter, found '{name}'"
            )
        if name in chosen:
            raise FailedToParse(f"Found multiple array filters with the same top-level field name {name}")
        chosen[name] = _element_test(name, compile_filter(item))
    return chosen


def _element_test(name: str, filter_: Filter) -> Callable[[object], bool]:
    return lambda element: filter_.matches({name: element})


def _top_names(filter_: Mapping[str, Any]) -> set[str]:
    names: set[str] = set()
    for key, value in filter_.items():
        if key in ("$and", "$or", "$nor"):
            for item in value:
                names |= _top_names(item)
        else:
            names.add(key.split(".")[0])
    return names


# -------------------------------------------------------------------- upserts


def upsert_start(filter_: Filter, is_replacement: bool) -> Document:
    """The fields whose value a filter determines; for a replacement only _id."""
    document: Document = {}
    seen: list[tuple[str, ...]] = []
    for path, value in filter_.equalities:
        steps = tuple(path.split("."))
        if is_replacement and steps[0] != "_id":
            continue
        for other in seen:
            length = min(len(other), len(steps))
            if other[:length] == steps[:length]:
                raise NotSingleValueField(
                    f"cannot infer query fields to set, path '{'.'.join(steps[:length])}' is matched twice"
                )
        seen.append(steps)
        document = Route(steps, {}, True).change(document, set_(path, value).change)
    if "_id" in document:
        document = {"_id": document["_id"], **document}
    return document
