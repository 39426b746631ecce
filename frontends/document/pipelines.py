"""aggregate(): pipelines over stored collections.

The first stages run as a plan if they reduce many documents to few (planning/plans.py); planning/matches.py tells
whether the leading $match finds many. Otherwise an index serves that $match, as for find(), the scan itself computes a
plain $group, and the other stages run over the documents. A pipeline reads all collections at one snapshot. $out and
$merge write in the transaction that reads.

search/sources.py runs a pipeline that begins with a search.

A pipeline over a view is one over the view's source, behind the stages of the view."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from bson import ObjectId

from phantomdb.frontends.document.calls.limits import check_of, limited
from phantomdb.frontends.document.collation import collated, each_collated
from phantomdb.frontends.document.column_order import Types
from phantomdb.frontends.document.commands.statistics_stage import statistics_stage
from phantomdb.frontends.document.errors import (
    CommandNotSupported,
    CommandNotSupportedOnView,
    DuplicateKey,
    ExpressionError,
    OptionNotSupportedOnView,
    ViewDepthLimitExceeded,
)
from phantomdb.frontends.document.expressions.base import CHECK
from phantomdb.frontends.document.expressions.compiler import compile_evaluate
from phantomdb.frontends.document.filters.columns import ColumnOperands
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.indexes.access import Sort
from phantomdb.frontends.document.paths import get
from phantomdb.frontends.document.planning import plans
from phantomdb.frontends.document.planning.few import few_of
from phantomdb.frontends.document.planning.matches import (
    DECODED_COST,
    GROUPED_COST,
    KEPT_PLAN_RUNS,
    SLOW_COST,
    TooManyDocuments,
    has_ties,
    path_to_few,
    too_many,
)
from phantomdb.frontends.document.planning.plans import PipelinePlan
from phantomdb.frontends.document.scores import unscored
from phantomdb.frontends.document.stages.base import STATISTICS, check_stages, is_search
from phantomdb.frontends.document.stages.column_types import has_column_types, in_column_types, types_after
from phantomdb.frontends.document.stages.compiler import (
    Context,
    Pipeline,
    compile_pipeline,
    compile_stages,
    first_of_order,
    leading_filter,
    run_stages,
)
from phantomdb.frontends.document.stages.order import reordered
from phantomdb.frontends.document.storage.documents import Documents, Match, PlainDocuments, RowDocuments
from phantomdb.frontends.document.storage.names import create, find_source, pipeline_of, table_in
from phantomdb.frontends.document.storage.opening import documents_of, documents_to_change
from phantomdb.frontends.document.storage.tables import ID, default_locale, document_table
from phantomdb.frontends.document.updates.compiler import compile_update
from phantomdb.frontends.document.values import MISSING, Document, decode_value, long, stored
from phantomdb.plugin import (
    AccessPath,
    Holding,
    InsufficientPrivilege,
    PipelineView,
    StatementTimeout,
    Table,
    document_search,
    spooled,
)
from phantomdb.query._ext.rows.documents import Grouping

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import Hint
    from phantomdb.plugin import Catalog, RowTransaction, Session

_WRITERS = ("$out", "$merge")
LOOKUPS_WITHOUT_INDEX = 3  # then a $lookup reads the other collection once
DOCUMENTS_PER_LOOKUP = 8  # read in the time of one lookup by an index
VIEW_DEPTH_MAX = 20  # of views on views, with the collection below them


def writes(pipeline: Pipeline) -> bool:
    return bool(pipeline) and next(iter(pipeline[-1]), "") in _WRITERS


def find_as_pipeline(filter_: Mapping[str, object] | None, sort: Sort, skip: int, limit: int) -> list[Document]:
    stages = {"$match": filter_, "$sort": dict(sort), "$skip": skip, "$limit": limit}
    return [{name: argument} for name, argument in stages.items() if argument]


def locale_of_source(session: Session, name: str) -> str:
    """The collation of a pipeline over a collection or view, if the call names none."""
    return _locale_of(find_source(session, session.catalog, name))


def _locale_of(source: Table | PipelineView | None) -> str:
    if isinstance(source, PipelineView):
        return source.collation
    return "" if source is None else default_locale(source)


class PlainGroup:
    """A $group by a field, with sums, averages and counts: the scan of the documents computes it."""

    def __init__(
        self, key_path: list[str], names: list[str], paths: list[list[str] | None], averages: list[bool]
    ) -> None:
        self._key_path, self._names, self._paths, self._averages = key_path, names, paths, averages

    def run(self, documents: PlainDocuments, access: AccessPath, filter_: Filter) -> Iterator[Document]:
        """Groups the matching documents during the scan. Raises ValueError if the values, or the number of groups,
        need the general $group stage."""
        if access.parts:
            raise ValueError("there are several access paths")
        grouping = Grouping(self._key_path, self._paths)
        documents.scan(access, filter_).group(grouping)
        return self._results(grouping)

    def _results(self, grouping: Grouping) -> Iterator[Document]:
        for key, sums in grouping.groups():
            document: Document = {ID: decode_value(key)}
            for name, is_average, (total, count, has_long) in zip(self._names, self._averages, sums, strict=True):
                if is_average:
                    document[name] = None if count == 0 else total / count
                else:
                    document[name] = long(total) if has_long and isinstance(total, int) else total
            yield document


def plain_group(stage: Mapping[str, object]) -> PlainGroup | None:
    """Returns the fast implementation of a simple and valid $group stage; None for any other stage."""
    group = stage.get("$group")
    if group is None or not isinstance(group, (dict, Mapping)) or (key_path := _path(group.get(ID))) is None:
        return None
    names, paths, averages = [], [], []
    for name, accumulator in group.items():
        if name == ID:
            continue
        if not isinstance(accumulator, (dict, Mapping)) or len(accumulator) != 1 or not _is_name(name):
            return None
        ((operator, argument),) = accumulator.items()
        path = _path(argument)
        if path is not None:
            is_plain = operator in ("$sum", "$avg")
        else:
            is_plain = (operator, type(argument), argument) in (("$sum", int, 1), ("$count", dict, {}))
        if not is_plain:
            return None
        names.append(name)
        paths.append(path)
        averages.append(operator == "$avg")
    return PlainGroup(key_path, names, paths, averages)


def _path(expression: object) -> list[str] | None:
    """The steps of "$a.b"; None for _id, which is not stored among the fields."""
    if not isinstance(expression, str) or not expression.startswith("$"):
        return None
    steps = expression[1:].split(".")
    return steps if steps[0] != ID and all(map(_is_name, steps)) else None


def _is_name(name: object) -> bool:
    return isinstance(name, str) and name[:1] not in ("", "$") and "." not in name


def _compiled_late(pipeline: Pipeline, context: Context, documents: Iterable[Document]) -> Iterator[Document]:
    return compile_pipeline(pipeline, context)(documents)


class Aggregation:
    """One pipeline over the collection `name`, ready to run."""

    def __init__(
        self,
        session: Session,
        name: str,
        pipeline: Pipeline,
        let: Mapping[str, object] | None,
        max_time_ms: int | None = None,
        locale: str | None = "",
        depth: int = 0,
        check: Callable[[], None] | None = None,
    ) -> None:
        """`locale` names the collation; None: that of the collection. Only the stages implement collations, so with one
        no plan takes their place. `depth` is the number of views through which the collection is reached. `check`
        enforces the time limit of a call that has begun."""
        if depth >= VIEW_DEPTH_MAX:
            raise ViewDepthLimitExceeded
        self._sources: tuple[Catalog | None, dict[str, Table | PipelineView]] = None, {}  # by name, in that catalog
        if locale is None:
            source = find_source(session, catalog := session.catalog, name)
            self._sources, locale = (catalog, {} if source is None else {name: source}), _locale_of(source)
        self.session, self.name, self.locale, self._depth = session, name, locale, depth
        self._max_time_ms, self._check = max_time_ms, check or check_of(session, max_time_ms)
        self._rows: RowTransaction | None = None
        self._allowance: int | None = None  # documents that the stages may still add before a plan takes over
        variables = {
            name: value if value is MISSING else stored(value) for name, value in (let or {}).items() if name != CHECK
        }
        if self._check is not None:
            variables[CHECK] = self._check
        self._context = Context(
            variables,
            self._find,
            self._out,
            self._merge,
            self._lookup_worth,
            session.engine.workspace,
            self._find,
            self._aggregate,
            operands=self._operands,
            note_added=self._note_added,
        )
        check_stages(pipeline)
        self._statistics = statistics_stage(pipeline[0][STATISTICS]) if pipeline and STATISTICS in pipeline[0] else None
        with collated(locale):
            self._given = reordered(pipeline if self._statistics is None else pipeline[1:])
            self._compile(self._given)

    def _compile(self, pipeline: Pipeline) -> None:
        self._pipeline, self._has_source = pipeline, bool(pipeline) and "$documents" in pipeline[0]
        self._search = None
        if self._statistics is None and is_search(pipeline):
            document_search("a pipeline that begins with a search")  # raises without the library
            from phantomdb.frontends.document.search.sources import SearchPipeline  # few programs search

            self._search = SearchPipeline(self.name, pipeline, self._context)
            return
        filter_, count = leading_filter(pipeline)
        self._filter = compile_filter(filter_, self._context.variables)
        self._matches, rest = count, pipeline[count:]
        first = rest[0] if rest else {}
        self._group = None if self.locale else plain_group(first)
        if self._group is None:
            self._stages = compile_stages(rest, self._context)
        else:  # it is valid, and the scan seldom needs the stage itself
            group = partial(_compiled_late, rest[:1], self._context)
            self._stages = [group, *compile_stages(rest[1:], self._context)]
        # Each part reads the collection itself, so that none has to hold all documents.
        self._facets = {
            title: Aggregation(
                self.session,
                self.name,
                [*pipeline[:count], *part],
                self._context.variables,
                self._max_time_ms,
                self.locale,
                self._depth,
            )
            for title, part in first.get("$facet", {}).items()
        }
        # count() and find() are faster for these: they count without decoding, and an index may give the first ones.
        self._counted: str | None = first.get("$count") if len(pipeline) == count + 1 else None
        self._sort, self._limit = first_of_order(rest)
        self._few = None if self.locale else few_of(rest)

    def _run(self, documents: Iterable[Document]) -> Iterator[Document]:
        """Runs the stages after the leading $match."""
        return run_stages(self._stages, documents)

    def _run_behind(self, documents: Iterable[Document]) -> Iterator[Document]:
        """_run() for the results of the first of these stages."""
        return run_stages(self._stages[1:], documents)

    def run(self, rows: RowTransaction, hint: Hint = None) -> Iterator[Document]:
        """Runs in the transaction of `rows`, which must stay open until the end."""
        self._rows = rows
        if (below := self._below_view()) is not None:
            return below.run(rows, hint)
        self._take_column_types()
        if self.locale:
            return each_collated(self.locale, lambda: self._documents_of(rows, hint))
        return self._documents_of(rows, hint)

    def close(self) -> None:
        """Breaks the reference cycle with its context, which would leave all its parts to the garbage collector."""
        vars(self).clear()

    def _take_column_types(self) -> None:
        """Compiles the pipeline again if it compares columns of tables, which only the transaction can tell."""
        own = {} if self._has_source or self._statistics is not None else self._types_of(self.name)
        if not has_column_types(self._given, own) and self._pipeline is self._given:
            return
        with collated(self.locale):
            if (typed := in_column_types(self._given, own, self._types_of)) is not self._pipeline:
                self._compile(typed)

    def _types_of(self, name: str, depth: int = 0) -> Types:
        """The types in the documents of a collection or view."""
        if not isinstance(view := self._source(name), PipelineView):
            return {} if (operands := self._operands(name)) is None else operands.types
        if depth >= VIEW_DEPTH_MAX:
            raise ViewDepthLimitExceeded
        types_of = partial(self._types_of, depth=depth + 1)
        return types_after(pipeline_of(view), types_of(view.source), types_of)

    def _below_view(self) -> Aggregation | None:
        """What gives the same documents, if this pipeline is over a view."""
        if self._has_source or self._statistics is not None:
            return None
        return self._through_view(self.name, self._pipeline, self._context.variables)

    def _through_view(
        self, name: str, pipeline: Pipeline, variables: Mapping[str, object] | None
    ) -> Aggregation | None:
        """A pipeline over the view `name`; None: there is no such view."""
        if not isinstance(view := self._source(name), PipelineView):
            return None
        if view.collation != self.locale:
            raise OptionNotSupportedOnView(f"Cannot override the default collation of the view {name}")
        stages = [*pipeline_of(view), *pipeline]
        return Aggregation(
            self.session, view.source, stages, variables, self._max_time_ms, self.locale, self._depth + 1, self._check
        )

    def _documents_of(self, rows: RowTransaction, hint: Hint) -> Iterator[Document]:
        if self._statistics is not None:
            return compile_pipeline(self._pipeline, self._context)([self._statistics(self.session, rows, self.name)])
        if self._search is not None:
            return self._search.run(self._documents(self.name), hint)
        if self._facets:
            counted = Holding("$facet").counted
            parts = self._facets.items()
            return self._run_behind(
                [{title: list(map(counted, map(unscored, part.run(rows, hint)))) for title, part in parts}]
            )
        if (few := self._read_few(hint)) is not None:
            return self._run(item.document for item in few[0])
        if self._has_source or (documents := self._documents(self.name)) is None:
            return self._run(())
        if (name := self._counted) is not None:
            count = documents.count(self._filter, hint)
            return iter([{name: count}] if count else [])
        return self._by_best_way(rows, documents, hint)[0]

    def _by_best_way(
        self, rows: RowTransaction, documents: Documents, hint: Hint, *, runs: bool = True
    ) -> tuple[Iterator[Document], PipelinePlan | None]:
        """The results, and the plan that gave them; None: the stages did. Without `runs`, stages run only as far as
        the choice needs, and never write."""
        run_stages_by = partial(self._by_stages, documents, hint) if runs else lambda _access: iter(())
        reach = plans.reach(self._pipeline) if self._may_plan(documents, hint) else ()
        if not reach:
            return run_stages_by(None), None
        is_unwound = "$unwind" in itertools.chain.from_iterable(reach)
        cost = SLOW_COST if is_unwound else DECODED_COST if self._group is None else GROUPED_COST
        access, bound = None, too_many(documents, cost)
        if not (is_few := self._filter.is_id and bound > 1):
            access = documents.access_path(self._filter, self._sort, self._limit)
            if access.is_sorted:
                return run_stages_by(access), None
            limit = 0 if self._sort else self._limit
            few, count = path_to_few(documents, access, self._filter, limit, bound, in_key_order=has_ties(reach))
            access, is_few = few or access, few is not None
            if self._group is None and count * KEPT_PLAN_RUNS > bound:
                engine, table = self.session.engine, documents.table.table
                is_few = plans.read_by_stages(engine, table, self._pipeline, count if runs else 0) < bound
        if is_few and not (is_unwound and (runs or not writes(self._pipeline))):
            return run_stages_by(access), None
        if is_few and (results := self._unless_many(documents, access)) is not None:
            return results, None
        if (by_plan := self._planned(rows, documents.table.table)) is None:
            return run_stages_by(access), None
        results_of_plan, planned = by_plan
        return compile_pipeline(planned.rest, self._context)(results_of_plan) if runs else iter(()), planned

    def _may_plan(self, documents: Documents, hint: Hint) -> bool:
        engine = self.session.engine
        return (
            not (self.locale or hint is not None or documents.hides_rows or self._counted is not None)
            and (self._group is None or engine.has_vector)
            and plans.is_large(engine, documents.table.table)
        )

    def _by_stages(self, documents: Documents, hint: Hint, access: AccessPath | None) -> Iterator[Document]:
        """Runs the stages document by document. `access`: the access path, if it has been chosen."""
        filter_, sort, limit = self._filter, self._sort, self._limit
        found: Iterable[Document]
        if access is None and filter_.is_id:
            found = [match.document for match in documents.find(filter_, sort, limit, hint)]
        else:
            access = access or documents.access_path(filter_, sort, limit, hint)
            if self._group is not None and isinstance(documents, PlainDocuments):
                with suppress(ValueError):  # values that need the stage itself
                    return self._run_behind(self._group.run(documents, access, filter_))
            found = documents.documents(access, filter_, sort, 0, limit)
        if self._check is not None:
            found = self._in_time(found, self._check)
        return self._run_behind(found) if sort else self._run(found)

    def _unless_many(self, documents: Documents, access: AccessPath | None) -> Iterator[Document] | None:
        """_by_stages() for few documents that $unwind or $lookup may multiply. None: they did before the first result,
        and nothing has been written."""
        self._allowance = too_many(documents)
        try:
            results = self._by_stages(documents, None, access)
            return itertools.chain(list(itertools.islice(results, 1)), results)
        except TooManyDocuments:
            return None
        finally:
            self._allowance = None

    def _note_added(self, count: int) -> None:
        if self._allowance is not None:
            self._allowance -= count
            if self._allowance < 0:
                raise TooManyDocuments

    def _read_few(self, hint: Hint) -> tuple[Iterator[Match], Document] | None:
        """Returns the few documents that the first stages need, and the access path as explain() shows it. None if the
        stages need all documents, or if it is not known which."""
        if (
            self._few is None
            or hint is not None
            or (documents := self._documents(self.name)) is None
            or (access := self._few.access_path(documents, self._filter)) is None
        ):
            return None
        matches = self._few.read(documents, self._filter, access)
        return (
            None
            if matches is None
            else (
                matches,
                {
                    "queryPlanner": {"namespace": self.name, "winningPlan": self._few.stage(documents, access)},
                    "executionStats": {"totalDocsExamined": documents.examined_count},
                },
            )
        )

    @staticmethod
    def _in_time(documents: Iterable[Document], check: Callable[[], None]) -> Iterator[Document]:
        """Checks the time for each document, since stages may take long with one."""
        for document in documents:
            check()
            yield document

    def _planned(self, rows: RowTransaction, table: Table) -> tuple[Iterable[Document], PipelinePlan] | None:
        """The result of a plan; None: there is no plan."""
        try:
            with limited(self.session, self._max_time_ms):
                return plans.run(self.session, rows, table, self._pipeline)
        except StatementTimeout:
            if self._check is not None:
                self._check()  # raises MaxTimeMSExpired if that was the limit
            raise

    def explain(self, rows: RowTransaction, hint: Hint = None) -> Document:
        """Lists the source of the documents and then the stages, as MongoDB does. `$plan` has the stages that run as
        one plan, and `$cursor` tells how find() serves the first ones. A plan is run."""
        self._rows = rows
        if (below := self._below_view()) is not None:
            return below.explain(rows, hint)
        self._take_column_types()
        if (rights := self.session.identity.limited_rights(rows.catalog)) is not None and not self.session.sees_plans:
            rights.require_statistics(
                "explain",
                None
                if any("$lookup" in str(stage) or "$unionWith" in str(stage) for stage in self._pipeline)
                else filter(None, [table_in(self.session, rows, self.name)]),
            )
        if self._statistics is not None:
            return {"stages": [{STATISTICS: {}}, *self._pipeline], "ok": 1.0}
        if self._search is not None:
            with collated(self.locale):
                return self._search.explain(self._documents(self.name), hint)
        if self._facets:
            parts = {title: part.explain(rows, hint)["stages"] for title, part in self._facets.items()}
            return {"stages": [{"$facet": parts}, *self._pipeline[self._matches + 1 :]], "ok": 1.0}
        if (few := self._read_few(hint)) is not None:
            return {"stages": [{"$cursor": few[1]}, *self._pipeline[self._matches :]], "ok": 1.0}
        if self._has_source or (documents := self._documents(self.name)) is None:
            return {"stages": list(self._pipeline), "ok": 1.0}
        if (planned := self._by_best_way(rows, documents, hint, runs=False)[1]) is not None:
            return {"stages": [{"$plan": list(planned.stages)}, *planned.rest], "ok": 1.0}
        documents.examined_count = 0
        with collated(self.locale):
            cursor = documents.explain(self._filter, self._sort, self._limit, hint)
        return {"stages": [{"$cursor": cursor}, *self._pipeline[self._matches :]], "ok": 1.0}

    # ---- other collections

    def _source(self, name: str) -> Table | PipelineView | None:
        """The table or view of a name, which is resolved once for each catalog. A missing one counts as read."""
        assert self._rows is not None
        catalog = self._rows.catalog
        if self._sources[0] is not catalog:
            self._sources = catalog, {}
        known = self._sources[1]
        if name not in known:
            if (source := find_source(self.session, catalog, name)) is None:
                self._rows.read_catalog_version()
                return None
            known[name] = source
        return known[name]

    def _documents(self, name: str) -> Documents | None:
        """Raises CommandNotSupportedOnView for a view."""
        assert self._rows is not None
        source = self._source(name)
        table = table_in(self.session, self._rows, name) if isinstance(source, PipelineView) else source
        if table is None:
            return None
        documents = documents_of(self.session, self._rows, table)
        documents.check = self._check
        return documents

    def _operands(self, name: str) -> ColumnOperands | None:
        table = self._source(name)
        if not isinstance(table, Table) or table.is_flexible:
            return None
        return document_table(self.session.engine, table).operands

    def _lookup_worth(self, name: str, path: str) -> int:
        assert self._rows is not None
        table = self._source(name)
        if not isinstance(table, Table):
            return -1 if table is None else LOOKUPS_WITHOUT_INDEX
        of = document_table(self.session.engine, table)
        is_indexed = any(
            of.stored_keys(index)[0][0] == path
            for index in (None, *table.stored_indexes)
            if index is None or (index.serves_reads and index.is_ordered and index.predicate is None)
        )
        if not is_indexed or not self._rows.sees_all(table):
            return LOOKUPS_WITHOUT_INDEX
        return LOOKUPS_WITHOUT_INDEX + int(self.session.engine.statistics.of(table).row_count) // DOCUMENTS_PER_LOOKUP

    def _find(
        self,
        name: str,
        filter_: Mapping[str, object],
        variables: Mapping[str, object] | None = None,
        sort: Sort = (),
        limit: int = 0,
    ) -> Iterator[Document]:
        assert self._rows is not None
        try:
            documents = self._documents(name)
        except CommandNotSupportedOnView:
            view = self._through_view(name, find_as_pipeline(filter_, sort, 0, limit), variables)
            assert view is not None
            yield from view.run(self._rows)
            return
        if documents is not None:
            matches = documents.find(compile_filter(filter_, variables), sort, limit)
            for number, match in enumerate(itertools.islice(matches, limit or None)):
                if number:
                    self._note_added(1)
                yield match.document

    def _aggregate(self, name: str, pipeline: Pipeline, variables: Mapping[str, object]) -> Iterator[Document]:
        assert self._rows is not None
        limit, check = self._max_time_ms, self._check
        return Aggregation(self.session, name, pipeline, variables, limit, self.locale, self._depth, check).run(
            self._rows
        )

    def _target(self, target: Any, stage: str) -> RowDocuments:
        rows, session = self._rows, self.session
        assert rows is not None
        if isinstance(target, Mapping):
            if target.get("db") not in (None, session.name):
                raise CommandNotSupported(f"{stage} into another database is not supported")
            target = target["coll"]
        table = table_in(session, rows, target) or create(session, rows, target)
        return documents_to_change(session, rows, table)

    def _out(self, target_name: object, documents: Iterable[Document]) -> None:
        kept = spooled(documents, "pipeline")  # it may read the collection that it replaces
        target = self._target(target_name, "$out")
        assert self._rows is not None
        table, rights = target.table.table, self.session.identity.limited_rights(self._rows.catalog)
        if table.cap is not None:
            raise ExpressionError(17152, f"namespace '{table.name}' is capped so it can't be used for $out")
        if rights is not None and rights.has_policies(table):
            raise InsufficientPrivilege(
                f"permission denied: $out would remove the documents of {table.name} that row "
                "security hides; use $merge",
                table=table.name,
            )
        for user, _ in self._rows.catalog.referencing(table.id):
            if user.id != table.id:
                raise CommandNotSupported(
                    f"$out cannot replace {table.name}, which a foreign key of {user.name} refers to; use $merge"
                )
        self._rows.clear(target.table.layout)
        for document in kept:
            target.insert(document)
        target.finish()

    def _merge(self, specification: Mapping[str, Any], documents: Iterable[Document]) -> None:
        on = specification.get("on", ID)
        paths = [on] if isinstance(on, str) else list(on)
        kept = spooled(documents, "pipeline")
        target = self._target(specification["into"], "$merge")
        if paths != [ID] and not target.table.has_unique_index(paths):
            raise ExpressionError(51183, "Cannot find index to verify that join fields will be unique")
        for document in kept:
            if ID not in document and ID in paths:
                document = {ID: ObjectId(), **document}
            self._merge_one(specification, paths, target, document)
            target.finish()  # the next document may match this one

    def _merge_one(
        self, specification: Mapping[str, Any], paths: Sequence[str], target: RowDocuments, document: Document
    ) -> None:
        matched, not_matched = specification["whenMatched"], specification["whenNotMatched"]
        match = next(target.find(_same(paths, document), limit=1), None)
        if match is None:
            if not_matched == "fail":
                raise ExpressionError(
                    13113,
                    "$merge could not find a matching document in the target collection for "
                    "at least one document in the source collection",
                )
            if not_matched == "insert":
                target.insert(document)
        elif matched == "fail":
            raise DuplicateKey("E11000 duplicate key error: $merge with whenMatched: fail found a document")
        elif matched == "replace":
            target.replace(match, target.table.with_key_of(match.document, {ID: match.document[ID], **document}))
        elif matched == "merge":
            target.replace(match, {**match.document, **{name: value for name, value in document.items() if name != ID}})
        elif matched != "keepExisting":
            scope = self._context.scope(document)
            variables = {
                name: compile_evaluate(part, scope)(document, scope)
                for name, part in specification.get("let", {"new": "$$ROOT"}).items()
            }
            target.replace(
                match,
                target.table.with_key_of(
                    match.document, compile_update(matched, None, variables).apply(match.document)
                ),
            )


def _same(paths: Sequence[str], document: Document) -> Filter:
    wanted = {}
    for path in paths:
        value = get(document, tuple(path.split(".")))
        if value is MISSING or value is None or isinstance(value, list):
            raise ExpressionError(
                51132, "$merge write error: 'on' field cannot be missing, null, undefined or an array"
            )
        wanted[path] = {"$eq": value}
    return compile_filter(wanted)
