"""Stages that read other collections through the context: $lookup, $graphLookup, $unionWith."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from phantomdb.frontends.document import values
from phantomdb.frontends.document.column_order import below, equated
from phantomdb.frontends.document.errors import FailedToParse
from phantomdb.frontends.document.expressions.base import fail
from phantomdb.frontends.document.expressions.compiler import compile_evaluate
from phantomdb.frontends.document.filters.columns import ColumnOperands
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.filters.conjuncts import is_regex
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.scores import unscored
from phantomdb.frontends.document.sorting import Empty, path_values
from phantomdb.frontends.document.stages.base import (
    Context,
    Pipeline,
    Stage,
    compile_pipeline,
    first_of_order,
    is_search,
    leading_filter,
    stage,
)
from phantomdb.frontends.document.stages.hashed import DocumentsByField
from phantomdb.frontends.document.stages.order import reordered
from phantomdb.frontends.document.values import MISSING, Document, OrderKey, order_key
from phantomdb.plugin import Holding


def equality(path: str, wanted: list[object]) -> Mapping[str, object]:
    """A filter for documents with one of the values at the path; missing counts as null, and a regex is a value."""
    regexes = [item for item in wanted if is_regex(item)]
    if not regexes:
        return {path: {"$eq": wanted[0]}} if len(wanted) == 1 else {path: {"$in": wanted}}
    others = [item for item in wanted if not is_regex(item)]
    return {"$or": [{path: {"$in": others}}, *({path: {"$eq": item}} for item in regexes)]}


def local_values(document: Document, steps: tuple[str, ...]) -> list[object]:
    """The values to look up for a local field: an array gives each of its elements."""
    return [value for value in path_values(document, steps) if value is not MISSING and not isinstance(value, Empty)]


def _check_texts(stage_name: str, argument: Mapping[str, object], keys: tuple[str, ...]) -> None:
    for key in keys:
        if not isinstance(argument.get(key), str | None):
            raise FailedToParse(f"{stage_name} argument '{key}: {argument[key]!r:.60}' must be a string")


@stage("$lookup")
def lookup_stage(argument: object, context: Context) -> Stage:
    if not isinstance(argument, Mapping):
        raise FailedToParse("the $lookup stage specification must be an Object")
    for key in argument:
        if key not in ("from", "localField", "foreignField", "let", "pipeline", "as"):
            raise FailedToParse(f"unknown argument to $lookup: {key}")
    target, name = argument.get("as"), argument.get("from")
    local, foreign, pipeline = (argument.get(key) for key in ("localField", "foreignField", "pipeline"))
    _check_texts("$lookup", argument, ("as", "from", "localField", "foreignField"))
    if target is None:
        raise FailedToParse("must specify 'as' field for a $lookup")
    if name is None and not (pipeline and "$documents" in pipeline[0]):
        raise FailedToParse("missing 'from' option to $lookup stage specification")
    if (local is None) != (foreign is None) or (local is None and pipeline is None):
        raise FailedToParse(
            "$lookup requires both or neither of 'localField' and 'foreignField' to be specified, and "
            "these or 'pipeline'"
        )
    if argument.get("let") is not None and pipeline is None:
        raise FailedToParse("$lookup with a 'let' argument must also specify 'pipeline'")
    find = context.finder("$lookup") if name is not None else None
    let = {key: compile_evaluate(item, context.variables) for key, item in (argument.get("let") or {}).items()}
    inner = context.inner(let)
    steps = tuple(local.split(".")) if local is not None else ()
    target_steps = tuple(target.split("."))

    hashed: DocumentsByField | None = None  # of one run
    operands: ColumnOperands | None = None  # for `hashed`, which must find what find() does

    def matches(document: Document) -> Iterable[Document]:
        if find is None:
            return ()
        wanted = local_values(document, steps) or [None]
        if operands is not None:
            wanted = [operands.operand(str(foreign), value) for value in wanted]
        filter_ = equality(str(foreign), wanted)
        if hashed is not None and hashed.is_whole and hashed.serves(wanted):
            return hashed.find(wanted, filter_)
        return find(str(name), filter_)

    joined: Callable[[Document], Iterable[Document]]
    if local is None:
        read = _reader("$lookup", name, pipeline or [], inner)
        joined = lambda _document: read()
    elif name is not None and is_search(reordered(pipeline or [])):
        search, *rest = pipeline or []
        joined = lambda document: inner.run_over(
            name, [search, {"$match": equality(str(foreign), local_values(document, steps) or [None])}, *rest]
        )
    else:
        run_inner = compile_pipeline(pipeline or [], inner)
        joined = lambda document: run_inner(matches(document))

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        nonlocal hashed, operands
        hashed = operands = None
        worth = (
            -1
            if find is None or local is None or context.lookup_worth is None
            else context.lookup_worth(str(name), str(foreign))
        )
        for index, document in enumerate(documents):
            if index == worth and find is not None:
                operands = None if context.operands is None else context.operands(str(name))
                types = {} if operands is None else equated(below(operands.types, str(foreign)))
                hashed = DocumentsByField(find(str(name), {}), str(foreign), types)
            scope = context.scope(document)
            inner.variables.update(context.variables)
            inner.variables.update({key: part(document, scope) for key, part in let.items()})
            counted = Holding("$lookup").counted
            found = [counted(one if type(one) is dict else unscored(one)) for one in joined(document)]
            yield _with(document, target_steps, found)

    return run


def _reader(
    stage_name: str, name: str | None, pipeline: Pipeline, context: Context
) -> Callable[[], Iterator[Document]]:
    """A function that runs a pipeline over another collection, each time with the current variables. An index serves
    its first stages, as for find()."""
    if name is None:  # the pipeline begins with $documents
        run = compile_pipeline(pipeline, context)
        return lambda: run(())
    find, read = context.finder(stage_name), context.read
    if read is None:
        run = compile_pipeline(pipeline, context)
        return lambda: run(find(name, {}))
    pipeline = reordered(pipeline)
    if is_search(pipeline):
        return lambda: context.run_over(name, pipeline)
    filter_, count = leading_filter(pipeline)
    compile_filter(filter_, context.variables)  # only to raise its errors: each call compiles it again
    run, (sort, limit) = compile_pipeline(pipeline[count:], context), first_of_order(pipeline[count:])
    return lambda: run(read(name, filter_, context.variables, sort, limit))


def _with(value: object, steps: tuple[str, ...], result: list[Document]) -> Document:
    """A document with the result at a path; values on the way that are not objects are replaced."""
    document = value if isinstance(value, dict) else {}
    return {**document, steps[0]: result if len(steps) == 1 else _with(document.get(steps[0]), steps[1:], result)}


@stage("$graphLookup")
def graph_lookup_stage(argument: object, context: Context) -> Stage:
    if not isinstance(argument, Mapping):
        raise fail(40327, "the $graphLookup stage specification must be an object")
    for key in argument:
        if key not in (
            "from",
            "startWith",
            "connectFromField",
            "connectToField",
            "as",
            "maxDepth",
            "depthField",
            "restrictSearchWithMatch",
        ):
            raise fail(40104, f"Unknown argument to $graphLookup: {key}")
    for key in ("from", "startWith", "connectFromField", "connectToField", "as"):
        if key not in argument:
            raise fail(
                40105,
                "$graphLookup requires 'from', 'as', 'startWith', 'connectFromField', and "
                f"'connectToField' to be specified; {key} is not",
            )
    _check_texts("$graphLookup", argument, ("from", "connectFromField", "connectToField", "as", "depthField"))
    if not isinstance(argument.get("restrictSearchWithMatch"), Mapping | None):
        raise fail(40185, "restrictSearchWithMatch must be an object")
    most = whole(argument["maxDepth"]) if "maxDepth" in argument else None
    if "maxDepth" in argument and (most is None or most < 0):
        raise fail(40101, "maxDepth requires a nonnegative whole number")
    find = context.finder("$graphLookup")
    start = compile_evaluate(argument["startWith"], context.variables)
    origin = tuple(argument["connectFromField"].split("."))
    name, to, restriction = argument["from"], argument["connectToField"], argument.get("restrictSearchWithMatch")
    depth_field = argument.get("depthField")
    target_steps = tuple(argument["as"].split("."))

    def search(wanted: list[object], held: Holding) -> list[Document]:
        by_id: dict[OrderKey, Document] = {}
        asked: set[OrderKey] = set()
        depth = 0
        while wanted and (most is None or depth <= most):
            asked.update(map(order_key, wanted))
            filter_: Mapping[str, object] = equality(to, wanted)
            if None in wanted:  # unlike in $lookup, null does not find a missing field
                filter_ = {"$and": [filter_, {to: {"$exists": True}}]}
            if restriction is not None:
                filter_ = {"$and": [filter_, restriction]}
            following: dict[OrderKey, object] = {}
            for document in find(name, filter_):
                key = order_key(document.get("_id"))
                if key in by_id:
                    continue
                by_id[key] = held.counted({**document, depth_field: values.long(depth)} if depth_field else document)
                for value in local_values(document, origin):
                    following.setdefault(order_key(value), value)
            wanted = [value for key, value in following.items() if key not in asked]
            depth += 1
        return list(by_id.values())

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        for document in documents:
            held = Holding("$graphLookup")
            connected = search(_spread(start(document, context.scope(document))), held)
            yield _with(document, target_steps, connected)

    return run


def _spread(value: object) -> list[object]:
    if value is MISSING:
        return []
    return value if isinstance(value, list) else [value]


@stage("$unionWith")
def union_with_stage(argument: object, context: Context) -> Stage:
    specification: object = {"coll": argument} if isinstance(argument, str) else argument
    if not isinstance(specification, Mapping):
        raise FailedToParse(
            f"the $unionWith stage specification must be an object or string, but found {values.type_name(argument)}"
        )
    for key in specification:
        if key not in ("coll", "pipeline"):
            raise fail(40415, f"BSON field '$unionWith.{key}' is an unknown field.")
    name, pipeline = specification.get("coll"), specification.get("pipeline", [])
    if name is None and not (pipeline and "$documents" in pipeline[0]):
        raise FailedToParse("$unionWith requires 'coll', or a pipeline that begins with $documents")
    read_inner = _reader("$unionWith", name, pipeline, context.inner())

    def run(documents: Iterable[Document]) -> Iterator[Document]:
        yield from documents
        yield from read_inner()

    return run
