"""Stages that take one document after the other, order them, count them, and write them."""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import CommandNotSupported, FailedToParse
from phantomdb.frontends.document.expressions.base import fail, is_null
from phantomdb.frontends.document.expressions.compiler import compile_evaluate
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.filters.text import uses_text
from phantomdb.frontends.document.paths import Route
from phantomdb.frontends.document.projections import (
    add_fields,
    compile_add_fields,
    compile_project,
    compile_unset,
    exclude,
    exclude_with_scores,
    include,
)
from phantomdb.frontends.document.scores import unscored
from phantomdb.frontends.document.stages.base import (
    LAST_ONLY,
    Context,
    Stage,
    compile_pipeline,
    count_of,
    sort_stage,
    stage,
)
from phantomdb.frontends.document.values import MISSING, Document
from phantomdb.plugin import Holding, spooled

# -------------------------------------------------------------------- one document at a time


@stage("$match")
def match_stage(argument: object, context: Context) -> Stage:
    if not isinstance(argument, Mapping):
        raise fail(15959, "the match filter must be an expression in an object")
    if uses_text(argument):
        raise fail(17313, "$match with $text is only allowed as the first pipeline stage")
    filter_ = compile_filter(argument, context.variables)
    return lambda documents: (document for document in documents if filter_.matches(document))


@stage("$project")
def project_stage(argument: object, context: Context) -> Stage:
    tree, is_inclusive = compile_project(argument, context.variables)
    if is_inclusive:
        return lambda documents: (include(document, tree, document, context.scope(document)) for document in documents)
    return lambda documents: (exclude_with_scores(document, tree, document) for document in documents)


@stage("$addFields")
def add_fields_stage(argument: object, context: Context, name: str = "$addFields") -> Stage:
    tree = compile_add_fields(argument, context.variables, name)
    return lambda documents: (add_fields(document, tree, document, context.scope(document)) for document in documents)


@stage("$set")
def set_stage(argument: object, context: Context) -> Stage:
    return add_fields_stage(argument, context, "$set")  # type: ignore[call-arg]


@stage("$unset")
def unset_stage(argument: object, _context: Context) -> Stage:
    tree = compile_unset(argument)
    return lambda documents: (exclude(document, tree) for document in documents)


@stage("$replaceWith")
def replace_with_stage(argument: object, context: Context) -> Stage:
    evaluate = compile_evaluate(argument, context.variables)

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        for document in documents:
            new = evaluate(document, context.scope(document))
            if not isinstance(new, dict):
                raise fail(
                    40228,
                    "'newRoot' expression must evaluate to an object, but resulting value was: "
                    f"{new!r:.60}. Type of resulting value: '{values.type_name(new)}'.",
                )
            yield new

    return run


@stage("$replaceRoot")
def replace_root_stage(argument: object, context: Context) -> Stage:
    if not isinstance(argument, Mapping) or set(argument) != {"newRoot"}:
        raise fail(40229, "$replaceRoot expects an object with the field 'newRoot'")
    return replace_with_stage(argument["newRoot"], context)


@stage("$limit")
def limit_stage(argument: object, _context: Context) -> Stage:
    count = count_of("$limit", argument, 1)
    return lambda documents: itertools.islice(documents, count)


@stage("$skip")
def skip_stage(argument: object, _context: Context) -> Stage:
    count = count_of("$skip", argument, 0)
    return lambda documents: itertools.islice(documents, count, None)


@stage("$unwind")
def unwind_stage(argument: object, context: Context) -> Stage:
    if isinstance(argument, str):
        argument = {"path": argument}
    if not isinstance(argument, Mapping):
        raise fail(
            15981,
            "expected either a string or an object as specification for $unwind stage, got "
            f"{values.type_name(argument)}",
        )
    for key in argument:
        if key not in ("path", "includeArrayIndex", "preserveNullAndEmptyArrays"):
            raise fail(28811, f"unrecognized option to $unwind stage: {key}")
    path, index_name = argument.get("path"), argument.get("includeArrayIndex")
    keeps_empty = argument.get("preserveNullAndEmptyArrays", False)
    if not isinstance(path, str):
        raise fail(28812, "no path specified to $unwind stage")
    if not path.startswith("$") or len(path) < 2:
        raise fail(28818, f"path option to $unwind stage should be prefixed with a '$': {path}")
    if not isinstance(keeps_empty, bool):
        raise fail(28809, "expected a boolean for the preserveNullAndEmptyArrays option to $unwind stage")
    if index_name is not None and (not isinstance(index_name, str) or not index_name or index_name.startswith("$")):
        raise fail(28810, "expected a non-empty string that begins with no '$' for the includeArrayIndex option")
    steps = tuple(path[1:].split("."))
    index_at = None if index_name is None else Route(tuple(index_name.split(".")), {}, True)

    def with_index(document: Document, index: int | None) -> Document:
        if index_at is None:
            return document
        indexed: Document = index_at.change(document, lambda _old: None if index is None else values.long(index))
        return indexed

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        for document in documents:
            value = _plain_path(document, steps)
            if not isinstance(value, list):
                if not is_null(value) or keeps_empty:
                    yield with_index(document, None)
            elif value:
                if context.note_added is not None:
                    context.note_added(len(value) - 1)
                for index, item in enumerate(value):
                    yield with_index(_with_element(document, steps, item), index)
            elif keeps_empty:
                yield with_index(_with_element(document, steps, MISSING), None)

    return run


def _with_element(document: Document, steps: tuple[str, ...], element: object) -> Document:
    """A copy with `element` in place of the array that _plain_path() has found; MISSING removes the array."""
    name = steps[0]
    changed = {**document, name: element if len(steps) == 1 else _with_element(document[name], steps[1:], element)}
    if changed[name] is MISSING:
        del changed[name]
    return changed


def _plain_path(value: object, steps: tuple[str, ...]) -> object:
    """The value at a path through objects only."""
    for step in steps:
        value = value.get(step, MISSING) if isinstance(value, dict) else MISSING
    return value


@stage("$redact")
def redact_stage(argument: object, context: Context) -> Stage:
    marks = {name: f"\0{name}" for name in ("DESCEND", "PRUNE", "KEEP")}
    evaluate = compile_evaluate(argument, (*context.variables, *marks))

    def redact(value: Document, root: Document) -> Any:
        mark = evaluate(value, {**context.variables, **marks, "ROOT": root})
        if mark == marks["KEEP"]:
            return value
        if mark == marks["PRUNE"]:
            return MISSING
        if mark != marks["DESCEND"]:
            raise fail(
                17053,
                "$redact's expression should not return anything aside from the variables $$KEEP, "
                f"$$DESCEND, and $$PRUNE, but returned {mark!r:.40}",
            )
        return {name: redacted for name, item in value.items() if (redacted := inside(item, root)) is not MISSING}

    def inside(item: object, root: Document) -> object:
        if isinstance(item, dict):
            return redact(item, root)
        if isinstance(item, list):
            return [redacted for part in item if (redacted := inside(part, root)) is not MISSING]
        return item

    return lambda documents: (
        redacted for document in documents if (redacted := redact(document, document)) is not MISSING
    )


# -------------------------------------------------------------------- order and number


@stage("$sort")
def plain_sort_stage(argument: object, context: Context) -> Stage:
    return sort_stage(argument, None, context)


@stage("$count")
def count_stage(argument: object, _context: Context) -> Stage:
    if not isinstance(argument, str) or not argument or argument.startswith("$") or "." in argument:
        raise fail(40156, "the count field must be a non-empty string without '$' in front and without '.'")

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        count = sum(1 for _ in documents)
        if count:
            yield {argument: count}

    return run


@stage("$sample")
def sample_stage(argument: object, context: Context) -> Stage:
    """Reservoir sampling by random keys: the documents with the least keys are a uniform sample, in random order."""
    if not isinstance(argument, Mapping) or set(argument) != {"size"}:
        raise fail(28745, "the $sample stage specification must be an object with the field 'size'")
    size = count_of("$sample", argument["size"], 0)

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        if size:
            yield from context.sort(documents, lambda _document: random.random(), size)

    return run


@stage("$documents")
def documents_stage(argument: object, context: Context) -> Stage:
    evaluate = compile_evaluate(argument, context.variables)

    def run(_documents: Iterable[Document]) -> Iterator[Document]:
        array = evaluate({}, context.scope({}))
        if not isinstance(array, list) or not all(isinstance(item, dict) for item in array):
            raise fail(5858203, "an array of objects is expected in $documents")
        yield from array

    return run


@stage("$facet")
def facet_stage(argument: object, context: Context) -> Stage:
    if not isinstance(argument, Mapping) or not argument:
        raise fail(40169, "the $facet specification must be a non-empty object")
    for pipeline in argument.values():
        for item in pipeline if isinstance(pipeline, list | tuple) else ():
            if next(iter(item), "") in (*LAST_ONLY, "$facet"):
                raise fail(40600, f"{next(iter(item))} is not allowed to be used within a $facet stage")
    pipelines = {name: compile_pipeline(pipeline, context) for name, pipeline in argument.items()}

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        held = spooled(documents, "pipeline")
        counted = Holding("$facet").counted
        yield {name: list(map(counted, map(unscored, pipeline(held)))) for name, pipeline in pipelines.items()}

    return run


# -------------------------------------------------------------------- writing


@stage("$out")
def out_stage(argument: object, context: Context) -> Stage:
    if isinstance(argument, Mapping) and "timeseries" in argument:
        raise CommandNotSupported("$out: timeseries is not supported")
    if not isinstance(argument, str) and not (isinstance(argument, Mapping) and set(argument) == {"db", "coll"}):
        raise fail(16990, "$out takes a name or {db, coll}")
    if context.out is None:
        raise CommandNotSupported("$out is not supported here")
    write = context.out

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        write(argument, documents)
        return iter(())

    return run


@stage("$merge")
def merge_stage(argument: Any, context: Context) -> Stage:
    specification: Document = {"into": argument} if isinstance(argument, str) else dict(argument)
    for key in specification:
        if key not in ("into", "on", "let", "whenMatched", "whenNotMatched"):
            raise fail(40415, f"BSON field '$merge.{key}' is an unknown field.")
    if "into" not in specification:
        raise fail(40414, "BSON field '$merge.into' is missing but a required field")
    matched = specification.setdefault("whenMatched", "merge")
    if isinstance(matched, str) and matched not in ("replace", "keepExisting", "merge", "fail"):
        raise FailedToParse(f"Enumeration value '{matched}' for field '$merge.whenMatched' is not a valid value")
    if specification.setdefault("whenNotMatched", "insert") not in ("insert", "discard", "fail"):
        raise FailedToParse("Enumeration value for field '$merge.whenNotMatched' is not a valid value")
    if context.merge is None:
        raise CommandNotSupported("$merge is not supported here")
    write = context.merge

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        write(specification, documents)
        return iter(())

    return run
