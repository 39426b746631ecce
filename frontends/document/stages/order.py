"""The order in which the stages of a pipeline run: stages that drop documents come before those that change them.

    [{"$set": {"total": ...}}, {"$match": {"city": "Rome"}}]        the $match first: an index may serve it
    [{"$sort": {"age": 1}}, {"$project": ...}, {"$limit": 3}]       the $limit first: three are read

A condition can move before a stage that does not change its fields, or only renames them. An unknown stage or condition
stays where it is, and blocks those after it. The result is the same, except that expressions no longer fail for
documents that are dropped anyway."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.document.filters.conjuncts import has_operators
from phantomdb.frontends.document.stages.base import ONE_FOR_ONE, Pipeline, check_stages

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

PathMapping = Callable[[str], str | None]  # a path after a stage -> the path before it; None: the stage computes it
_MOVING = frozenset({"$match", "$limit"})
_COMPARED = ("$eq", "$in", "$gt", "$gte", "$lt", "$lte")


def reordered(pipeline: Pipeline) -> Pipeline:
    """The pipeline in its best order; the same list if nothing moves. Raises the errors of check_stages()."""
    check_stages(pipeline)
    if all(map(_MOVING.isdisjoint, pipeline[1:])):
        return pipeline
    done: list[Mapping[str, object]] = []
    for item in pipeline:
        if "$match" in item and isinstance(item["$match"], (dict, Mapping)):
            stays = [part for part in _parts(item["$match"]) if not _moved(done, part)]
            if stays or not item["$match"]:
                done.append({"$match": stays[0] if len(stays) == 1 else {"$and": stays} if stays else {}})
        elif "$limit" in item or "$skip" in item:
            index = len(done)
            while index and next(iter(done[index - 1])) in ONE_FOR_ONE:
                index -= 1
            done.insert(index, item)
        else:
            done.append(item)
    return done


def _parts(filter_: Mapping[str, object]) -> Iterator[Mapping[str, object]]:
    """The conditions of a filter, which must all hold."""
    for name, value in filter_.items():
        if (
            name == "$and"
            and isinstance(value, list | tuple)
            and value
            and all(isinstance(item, Mapping) for item in value)
        ):
            for item in value:
                yield from _parts(item)
        else:
            yield {name: value}


def _moved(done: list[Mapping[str, object]], part: Mapping[str, object]) -> bool:
    """Moves a condition as far to the front as possible; False: it stays at the end."""
    best = None
    for index in range(len(done) - 1, -1, -1):
        ((name, argument),) = done[index].items()
        if name != "$match":
            mapping_of = _MAPPINGS.get(name)
            before = mapping_of and mapping_of(argument)
            if not before or (earlier := _read_before(part, before, name == "$group")) is None:
                break
            part = earlier
            best = index, part
    if best is None:
        return False
    index, part = best
    done.insert(index, {"$match": part})
    return True


def _read_before(part: Mapping[Any, object], before: PathMapping, is_key: bool) -> Mapping[str, object] | None:
    """A condition as it must be before a stage; None: it cannot move. `is_key`: the stage groups documents by the path,
    for which a missing value counts as null."""
    condition: Document = {}
    for name, value in part.items():
        if name in ("$and", "$or", "$nor"):
            if not isinstance(value, list | tuple) or not all(isinstance(item, Mapping) for item in value):
                return None
            items = [_read_before(item, before, is_key) for item in value]
            if None in items:
                return None
            condition[name] = items
        elif (
            not isinstance(name, str)
            or name.startswith("$")
            or (path := before(name)) is None
            or (path in condition)
            or (is_key and not _is_compared(value))
        ):
            return None
        else:
            condition[path] = value
    return condition


def _is_compared(value: Any) -> bool:
    """Whether a condition only compares with values other than null."""
    operators = value if has_operators(value) else {"$eq": value}
    return all(
        name in _COMPARED and None not in (operand if isinstance(operand, list | tuple) else [operand])
        for name, operand in operators.items()
    )


# -------------------------------------------------------------------- what a stage does to a path


def _root(path: str) -> str:
    return path.partition(".")[0]


def _leaves_alone(*paths: Any) -> PathMapping | None:
    """The mapping of a stage that changes only these paths."""
    if not all(isinstance(path, str) for path in paths):
        return None
    roots = set(map(_root, paths))
    return lambda path: None if _root(path) in roots else path


def _renamed(path: str, names: Mapping[str, object]) -> str | None:
    """The path before a stage that renames fields by {"town": "$city"}."""
    name, dot, rest = path.partition(".")
    source = names.get(name)
    if not isinstance(source, str) or source[:1] != "$" or source[1:2] in ("$", "") or "." in source:
        return None
    return source[1:] + dot + rest


def _added(argument: object) -> PathMapping | None:
    if not isinstance(argument, Mapping) or not all(isinstance(name, str) for name in argument):
        return None
    roots = {_root(name) for name in argument}
    return lambda path: _renamed(path, argument) if _root(path) in roots else path


def _projected(argument: object) -> PathMapping | None:
    if not isinstance(argument, Mapping) or not all(isinstance(name, str) for name in argument):
        return None
    flags = {name: bool(value) for name, value in argument.items() if isinstance(value, bool | int | float)}
    others = [value for name, value in argument.items() if name != "_id"]
    if others and all(isinstance(value, bool | int | float) and not value for value in others):
        return _leaves_alone(*(name for name, value in flags.items() if not value))
    if not others:  # {"_id": 0} leaves out, {"_id": 1} keeps nothing else
        return _leaves_alone("_id") if flags.get("_id") is False else None

    def before(path: str) -> str | None:
        if _root(path) == "_id" and "_id" not in argument:
            return path
        if flags.get(_root(path)):
            return path
        steps = path.split(".")
        if not any(step.isdigit() for step in steps) and any(
            flags.get(".".join(steps[:count])) for count in range(2, len(steps) + 1)
        ):
            return path
        return _renamed(path, argument)

    return before


def _unwound(argument: object) -> PathMapping | None:
    options = argument if isinstance(argument, Mapping) else {"path": argument}
    path = options.get("path")
    if not isinstance(path, str) or path[:1] != "$":
        return None
    index = options.get("includeArrayIndex")
    return _leaves_alone(path[1:], *([] if index is None else [index]))


def _grouped(argument: object) -> PathMapping | None:
    key = argument.get("_id") if isinstance(argument, Mapping) else None
    if isinstance(key, str):
        return lambda path: _renamed(path, {"_id": key}) if _root(path) == "_id" else None
    if not isinstance(key, Mapping):
        return None
    return lambda path: _renamed(path[4:], key) if path.startswith("_id.") else None


_MAPPINGS: dict[str, Callable[[object], PathMapping | None]] = {
    "$sort": lambda argument: _leaves_alone(),
    "$set": _added,
    "$addFields": _added,
    "$project": _projected,
    "$unset": lambda argument: _leaves_alone(*(argument if isinstance(argument, list | tuple) else [argument])),
    "$unwind": _unwound,
    "$group": _grouped,
    "$lookup": lambda argument: _leaves_alone(argument.get("as")) if isinstance(argument, Mapping) else None,
    "$graphLookup": lambda argument: _leaves_alone(argument.get("as")) if isinstance(argument, Mapping) else None,
}
