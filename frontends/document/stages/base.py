"""The base of all stages of a pipeline: their table, the context in which they run, and their composition."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any

from msgspec import Struct, field

from phantomdb.frontends.document import scores
from phantomdb.frontends.document.errors import CommandNotSupported, of_some_depth
from phantomdb.frontends.document.expressions.base import Evaluate, Variables, fail
from phantomdb.frontends.document.expressions.compiler import now
from phantomdb.frontends.document.filters.columns import ColumnOperands
from phantomdb.frontends.document.filters.text import uses_text
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.sorting import compile_sort_key
from phantomdb.frontends.document.values import MISSING, Document, decode, pack
from phantomdb.plugin import Workspace

Stage = Callable[[Iterable[Document]], Iterator[Document]]
Pipeline = Sequence[Mapping[str, Any]]
Find = Callable[[str, Mapping[str, object]], Iterable[Document]]
Read = Callable[[str, Mapping[str, object], Variables, Sequence[tuple[str, int]], int], Iterable[Document]]


class Context(Struct, dict=True):
    """The context of a pipeline. `find(collection, filter)` gives documents of another collection; `read(collection,
    filter, variables, sort, limit)` the same for the beginning of a pipeline over it, with the variables of `$expr`.
    `out(target, documents)` and `merge(specification, documents)` write the results. `variables` are those of `let`;
    their values are read while the pipeline runs. `lookup_worth(collection, path)`: the number of lookups of a value
    there after which reading the whole collection once is cheaper. `workspace`: memory and files for $sort and
    $group. `aggregate(collection, pipeline, variables)` runs a whole pipeline. `has_scores`: a search has given the
    documents. `note_added(count)`: told by $unwind how many documents it adds; may raise."""

    variables: Variables = field(default_factory=dict)
    find: Find | None = None
    out: Callable[[object, Iterable[Document]], None] | None = None
    merge: Callable[[Mapping[str, object], Iterable[Document]], None] | None = None
    lookup_worth: Callable[[str, str], int] | None = None
    workspace: Workspace = Workspace()
    read: Read | None = None
    aggregate: Callable[[str, Pipeline, Variables], Iterator[Document]] | None = None
    has_scores: bool = False
    operands: Callable[[str], ColumnOperands | None] | None = None  # how find() converts the values for a table
    note_added: Callable[[int], None] | None = None

    def __post_init__(self) -> None:
        if "NOW" not in self.variables:
            self.variables["NOW"] = now()

    def scope(self, document: Document) -> Variables:
        return {**self.variables, "ROOT": document}

    def inner(self, names: Iterable[str] = ()) -> Context:
        """The context of a pipeline inside this one, with variables of its own: ``variables.update`` before each
        run."""
        return Context(
            {**self.variables, **dict.fromkeys(names)},
            self.find,
            None,
            None,
            self.lookup_worth,
            self.workspace,
            self.read,
            self.aggregate,
            operands=self.operands,
        )

    @property
    def packing(self) -> tuple[Callable[[Document], bytes], Callable[[bytes], Document]]:
        """How a stage writes documents to the workspace, and reads them back."""
        return (scores.pack, scores.unpack) if self.has_scores else (pack, decode)

    def sort(self, documents: Iterable[Document], key: Callable[[Document], Any], limit: int = 0) -> Iterator[Document]:
        """A stable sort within the budget of memory."""
        return self.workspace.sort(documents, key, *self.packing, limit)

    def run_over(self, collection: str, pipeline: Pipeline) -> Iterator[Document]:
        if self.aggregate is None:
            raise CommandNotSupported("a search is not supported where no collection can be read")
        return self.aggregate(collection, pipeline, self.variables)

    def finder(self, stage: str) -> Find:
        if self.find is None:
            raise CommandNotSupported(f"{stage} is not supported where no other collection can be read")
        return self.find


CompileStage = Callable[[object, Context], Stage]
STAGES: dict[str, CompileStage] = {}
UNSUPPORTED = (
    "$changeStream",
    "$changeStreamSplitLargeEvent",
    "$currentOp",
    "$geoNear",
    "$indexStats",
    "$listLocalSessions",
    "$listSampledQueries",
    "$listSessions",
    "$planCacheStats",
    "$querySettings",
    "$queryStats",
    "$rerank",
    "$score",
    "$scoreFusion",
    "$searchMeta",
    "$shardedDataDistribution",
)
LAST_ONLY = ("$out", "$merge")
STATISTICS = "$collStats"  # it takes the place of the documents: pipelines.py
SEARCHES = ("$search", "$vectorSearch", "$rankFusion", "$listSearchIndexes")  # so do these: search/sources.py
ONE_FOR_ONE = ("$project", "$set", "$addFields", "$unset", "$replaceRoot", "$replaceWith", "$lookup", "$graphLookup")


def stage(name: str) -> Callable[[CompileStage], CompileStage]:
    def decorate(function: CompileStage) -> CompileStage:
        STAGES[name] = function
        return function

    return decorate


def check_stages(pipeline: object) -> None:
    """Raises TypeError if the pipeline is not a list, and Location40323 if a stage is not an object with one field."""
    if not isinstance(pipeline, (list, tuple)):
        raise TypeError("pipeline must be a list")
    for item in pipeline:
        if not isinstance(item, (dict, Mapping)) or len(item) != 1:
            raise fail(40323, "A pipeline stage specification object must contain exactly one field.")


def compile_pipeline(pipeline: Pipeline, context: Context) -> Stage:
    """Compiles a pipeline into one function. Raises the errors of compile_stages()."""
    return partial(run_stages, compile_stages(pipeline, context))


def run_stages(stages: Sequence[Stage], documents: Iterable[Document]) -> Iterator[Document]:
    flow = iter(documents)
    for step in stages:
        flow = step(flow)
    return flow


@of_some_depth
def compile_stages(pipeline: Pipeline, context: Context) -> list[Stage]:
    """Compiles each stage; a $sort and the $limit directly behind it become one. Raises CommandNotSupported for a stage
    that PhantomDB lacks, Location40324 for one that MongoDB lacks too, and the errors of check_stages()."""
    check_stages(pipeline)
    compiled: list[Stage] = []
    index = 0
    while index < len(pipeline):
        ((name, argument),) = pipeline[index].items()
        function = STAGES.get(name)
        if function is None:
            if name == STATISTICS or name in SEARCHES:
                raise fail(40602, f"{name} is only valid as the first stage of a call's or a view's pipeline")
            if name in UNSUPPORTED:
                raise CommandNotSupported(f"{name} is not supported")
            raise fail(40324, f"Unrecognized pipeline stage name: '{name}'")
        if name in LAST_ONLY and index + 1 < len(pipeline):
            raise fail(40601, f"{name} can only be the final stage in the pipeline")
        if name == "$sort":
            limit, used = limit_behind(pipeline[index + 1 :])
            compiled.append(sort_stage(argument, limit, context))
            index += 1 if used else 0
        elif context.has_scores and name in (*ONE_FOR_ONE, "$unwind", "$redact"):
            compiled.append(partial(scores.keeping_scores, function(argument, context)))
        else:
            compiled.append(function(argument, context))
        index += 1
    return compiled


def limit_behind(rest: Pipeline) -> tuple[int | None, bool]:
    """Returns how many documents a sort has to give to the stages `rest`, and whether that limit replaces the $limit
    stage after the sort."""
    skip = 0
    for index, item in enumerate(rest):
        if "$skip" in item:
            skip += whole(item["$skip"]) or 0
        elif "$limit" in item:
            return count_of("$limit", item["$limit"], 1) + skip, index == 0
        else:
            break
    return None, False


def first_of_order(pipeline: Pipeline) -> tuple[list[tuple[str, int]], int]:
    """Returns the sort and the number of documents that the first stages of a pipeline read; 0 means all."""
    first: Mapping[str, Any] = pipeline[0] if pipeline else {}
    if not (limit := limit_behind(pipeline["$sort" in first :])[0]):
        return [], 0
    sort = list(first.get("$sort", {}).items())
    return ([], 0) if any(direction not in (1, -1) for _, direction in sort) else (sort, limit)


def leading_filter(pipeline: Pipeline) -> tuple[Mapping[str, object], int]:
    """Returns the filter of the leading $match stages, which an index can serve, and the number of these stages."""
    filters = []
    for item in pipeline:
        if "$match" not in item:
            break
        filters.append(item["$match"])
    if len(filters) <= 1:
        return (filters[0] if filters else {}), len(filters)
    return {"$and": filters}, len(filters)


@of_some_depth
def is_search(pipeline: Pipeline) -> bool:
    """Whether the first stage is one of SEARCHES, or a $match with $text."""
    return bool(pipeline) and (next(iter(pipeline[0])) in SEARCHES or uses_text(leading_filter(pipeline)[0]))


def count_of(name: str, value: object, least: int) -> int:
    number = whole(value)
    if number is None or number < least:
        raise fail(
            {"$limit": 15958, "$skip": 5107200}.get(name, 28747),
            f"invalid argument to {name} stage: Expected a {'positive' if least else 'non-negative'} number in: "
            f"{name}: {value!r:.40}",
        )
    return number


def sort_stage(argument: object, limit: int | None, context: Context) -> Stage:
    if not isinstance(argument, Mapping):
        raise fail(15973, "the $sort key specification must be an object")
    key = compile_sort_key(argument)
    return lambda documents: context.sort(documents, key, limit or 0)


def evaluated(evaluate: Evaluate, document: Document, context: Context) -> Any:
    """The value of an expression; null if it is missing."""
    value = evaluate(document, context.scope(document))
    return None if value is MISSING else value
