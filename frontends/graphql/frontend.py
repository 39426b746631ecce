"""The GraphQL frontend: runs a request and returns the bytes of its response.

    text -> Operation (operations.py) -> a plan for each root field (compiler.py) -> rows -> JSON (json_writer.pyx)

All fields of an operation read one snapshot, and those of a mutation are one transaction. The schema is that of the
catalog in this transaction. A repeated request is neither parsed nor compiled again (cache.py).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from itertools import starmap
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar, cast

import msgspec
from graphql import GraphQLError, GraphQLFormattedError

from phantomdb.plugin import (
    AT_ONCE_ERRORS,
    BoundQuery,
    FieldMismatch,
    GraphqlFailed,
    InvalidArgument,
    LiveCall,
    LiveResult,
    MemoryBudgetExceeded,
    PhantomError,
    RetryableConflict,
    RunCounter,
    StalePlan,
    Subscription,
    Table,
    read_inline,
    run_until_committed,
    with_work_limit,
)

from . import _ext as json_writer
from ._ext import ObjectShape, ValueShape
from .brief import RESPONSE_BYTES_MAX, TEXT_CHARACTERS_MAX, VARIABLES_BYTES_MAX
from .cache import CACHED_CHARACTERS, CachedSchema, GraphqlCache
from .coercion import own_inputs
from .errors import (
    BAD_USER_INPUT,
    MUTATION_REFUSED,
    NOT_SUBSCRIBED,
    RequestError,
    field_error,
    formatted,
)
from .explain import explain_queries
from .fields.resolvers import RUN, CompiledResolver
from .lifting import with_locations
from .limits import LIMITS, Limits, narrowed, stricter
from .operations import CompiledOperation, Operation, Request, select_operation
from .planning.compiler import Run
from .schema.additions import derives
from .schema.builder import Schema
from .stored import StoredOperations, digest_of

if TYPE_CHECKING:
    from phantomdb.plugin import RowTransaction, Session

T = TypeVar("T")
SHOWN_BYTES = 500  # of a response in its repr
ROUTED_VALUES_MAX = 200  # in a mutation's variables; with more, one trip more hardly counts
_DEFAULT_LIMITS = Limits()


class GraphqlResult(msgspec.Struct, eq=False):
    """The response to a request. `json`: the whole response, in UTF-8."""

    json: bytes
    errors: list[Any] | None = None
    extensions: dict[str, Any] | None = None
    _data: Any = msgspec.UNSET

    @property
    def data(self) -> Any:
        """The decoded data; None if nothing was run."""
        if self._data is msgspec.UNSET:
            self._data = msgspec.json.decode(self.json).get("data")
        return self._data

    def raise_for_errors(self) -> Self:
        if self.errors:
            raise GraphqlFailed.of(self.errors)
        return self

    def __repr__(self) -> str:
        return f"<phantomdb GraphQL response {self.json[:SHOWN_BYTES].decode(errors='ignore')}" + (
            "...>" if len(self.json) > SHOWN_BYTES else ">"
        )


class GraphqlSubscription(Subscription[GraphqlResult]):
    """The results of a subscription, each a whole response. If an error ends it, that is the last result. `write`:
    turns results of `source` into responses; None: they are responses."""

    def __init__(
        self,
        source: Subscription[Any],
        write: Callable[[Any], GraphqlResult] | None,
        refuse: Callable[[PhantomError], GraphqlResult],
    ) -> None:
        super().__init__(source._catch_up)
        self._source, self._write, self._refuse = source, write, refuse
        source._on_ready = self._wake
        self._session: Session | None = None  # that is listed for it
        self.on_close: Callable[[], None] | None = None  # called once, in the thread that closes it

    @property
    def is_live_query(self) -> bool:
        """Whether it begins with the whole result, so that a subscriber who starts over misses nothing."""
        return self._write is None

    def list_as(self, session: Session, parent: Session, text: str) -> Self:
        """Shows the subscription in pg_stat_activity until it ends, where pg_terminate_backend() can end it."""
        self._session = session
        session.backend.subscribe(parent.backend, "graphql", text, self._fail)
        return self

    def _take(self) -> GraphqlResult | None:
        try:
            self._check()
            result = self._source._take()
        except PhantomError as error:
            self.close()
            return self._refuse(error)
        return result if result is None or self._write is None else self._write(result)

    def close(self) -> None:
        if not self.is_closed:
            super().close()
            self._source.close()
            if self._session is not None:
                self._session.backend.close()
            on_close, self.on_close = self.on_close, None  # two threads may close it
            if on_close is not None:
                on_close()


class GraphqlFrontend:
    """The entry point in the group phantomdb.frontends."""

    name = "graphql"
    derives = staticmethod(derives)  # SQL asks it before a new column gets its name

    def session(self, session: Session) -> GraphqlSession:
        return GraphqlSession(session)


class GraphqlSession:
    """GraphQL in one core session."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self._cache = session.engine.shared(GraphqlCache, session.engine)
        self._limits: Limits | None = None  # None: the database's
        self._stored: StoredOperations | None = None  # likewise
        self._text: str | None = None  # of the operation that runs
        self._is_listed = False  # that operation has begun as the backend's statement
        self._lifts = session.engine.shortcuts.are_on

    @property
    def limits(self) -> Limits:
        """The limits of each request. Those that are set on Database.frontend() hold in all threads, sessions and
        transactions. Those that are set on the frontend of one session or transaction replace them there."""
        limits = self._limits or self._cache.limits or _DEFAULT_LIMITS
        return narrowed(limits, setting) if (setting := self.session.settings.values.get(LIMITS)) else limits

    @limits.setter
    def limits(self, limits: Limits) -> None:
        if not isinstance(limits, Limits):
            raise InvalidArgument(f"limits must be a phantomdb.frontends.graphql.limits.Limits, not {limits!r}")
        if self.session.is_implicit:
            self._cache.limits = limits
        else:
            self._limits = limits

    def reset(self) -> None:
        """Returns to the limits and the stored operations of the database, for PooledSession.reset()."""
        self._limits = self._stored = None

    def restrict(self, limits: Limits) -> None:
        """Gives this session a server's limits. Those that the program has set for the database still hold."""
        self._limits = limits if self._cache.limits is None else stricter(limits, self._cache.limits)

    @property
    def stored(self) -> StoredOperations:
        """The stored operations. Like `limits`, they are set for the database or for one session."""
        return self._cache.stored if self._stored is None else self._stored

    @stored.setter
    def stored(self, stored: StoredOperations) -> None:
        if self.session.is_implicit:
            self._cache.stored = stored
        else:
            self._stored = stored

    @property
    def schema(self) -> Schema:
        """The schema for the next request."""
        return self._cache.of(self.session, self.limits, is_new=True).schema

    def persist(self, text: str) -> str:
        """Stores a document and returns its SHA-256 in hexadecimal, which requests may send in its place."""
        try:
            return self.stored.add(text)
        except GraphQLError:  # its requests will report that
            return digest_of(text)

    # ---------------------------------------------------------------- requests

    def execute(
        self,
        text: str | None,
        variables: Mapping[str, object] | None = None,
        operation_name: str | None = None,
        extensions: Mapping[str, object] | None = None,
    ) -> GraphqlResult:
        """Runs an operation. The result has the errors of the request, of its fields and of the schema. Without a text,
        `extensions` names a persisted one: {"persistedQuery": {"sha256Hash": ...}}."""
        result = self.begin(text, variables, operation_name, extensions)
        if isinstance(result, GraphqlResult):
            return result
        result.close()
        return _refused("A subscription has more than one result; subscribe() gives them.", NOT_SUBSCRIBED)

    def subscribe(
        self, text: str, variables: Mapping[str, object] | None = None, operation_name: str | None = None
    ) -> GraphqlSubscription:
        """Begins a subscription. Raises GraphqlFailed, and InvalidArgument for a query."""
        begun = self.begin(text, variables, operation_name, may_change=False)
        if isinstance(begun, GraphqlResult):
            begun.raise_for_errors()
            raise InvalidArgument("subscribe() takes `subscription { ... }`; graphql() runs queries and mutations")
        return begun

    def begin(
        self,
        text: str | None,
        variables: Mapping[str, object] | None = None,
        operation_name: str | None = None,
        extensions: Mapping[str, object] | None = None,
        *,
        may_change: bool = True,
    ) -> GraphqlResult | GraphqlSubscription:
        """Runs an operation as execute() does, or begins a subscription, which has a session of its own. Refuses
        mutations if `may_change` is false."""
        session, backend = self.session, self.session.backend
        shown = text if isinstance(text, str) else operation_name or "(a persisted operation)"
        if backend.statement is not None:
            arguments = text, variables, operation_name, extensions, may_change
            return backend.run(session, "graphql", shown, self._begin, *arguments)
        self._text, code = shown, "interrupted"
        try:
            result = self._begin(text, variables, operation_name, extensions, may_change)
            errors = result.errors if isinstance(result, GraphqlResult) else None
            code = str(errors[0].get("extensions", {}).get("code", "error")) if errors else ""
            return result
        finally:
            self._text = None
            if self._is_listed:
                statement = session.backend.statement
                assert statement is not None
                self._is_listed, statement.error = False, code
                backend.finish(session, statement)
            elif code:
                backend.note_failure(session, "graphql", shown, code)

    def answer_at_once(
        self,
        text: str | None,
        variables: Mapping[str, object] | None = None,
        operation_name: str | None = None,
        extensions: Mapping[str, object] | None = None,
    ) -> GraphqlResult | None:
        """Answers a brief query (brief.py) outside a transaction, without parsing, compiling or waiting. It must have
        run before. None: nothing has happened, and the request is for begin()."""
        fields, limits = self.session.engine.fields, self.limits
        if (cached := self._cache.latest(self.session, limits)) is None:
            return None
        try:
            document = self._cache.text_of(text, extensions, limits, self.stored, may_parse=False)
            if (known := _known_query(cached, document, variables or {}, operation_name)) is None:
                return None
            operation, request = known
            collections, counter = request.compiled.collections, operation.counter
            if collections is None or counter is None or not all(starmap(fields.are_current, collections)):
                return None
            began_s = counter.start_clock()
            compiled, catalog = request.compiled, cached.schema.catalog
            values = with_work_limit(read_inline, self.session, compiled.fields, request.parameters, catalog)
            if isinstance(values, str):
                return None
            data, errors = json_writer.write(compiled.shape, tuple(values), RESPONSE_BYTES_MAX)
        except (GraphQLError, *AT_ONCE_ERRORS):
            return None
        if errors:
            return None
        counter.note(self.session, began_s, 0)
        return GraphqlResult(b'{"data":%b}' % data)

    def hash_slot_of(
        self,
        text: str | None,
        variables: Mapping[str, object] | None = None,
        operation_name: str | None = None,
        extensions: Mapping[str, object] | None = None,
    ) -> int | None:
        """Returns the hash slot that a mutation names (routes.py), without parsing, compiling or waiting. None: it
        names none, is no mutation, is large, or has not run here with the present catalog."""
        from .routes import hash_slot_of

        engine, cached = self.session.engine, self._cache.latest(self.session, self.limits)
        if cached is None or cached.schema.catalog.version < engine.tables.catalogs.local().version:
            return None
        try:
            document = self._cache.text_of(text, extensions, self.limits, self.stored, may_parse=False)
            if (request := _known_mutation(cached, document, variables or {}, operation_name)) is None:
                return None
            return hash_slot_of(self.session, request, cached.schema.catalog)
        except (GraphQLError, PhantomError, RecursionError):  # its run reports it
            return None

    def _begin(
        self,
        text: str | None,
        variables: Mapping[str, object] | None,
        operation_name: str | None,
        extensions: Mapping[str, object] | None,
        may_change: bool,
        is_rerun: bool = False,
    ) -> GraphqlResult | GraphqlSubscription:
        given: object = variables  # a client of the protocol may send anything
        if given and type(given) is not dict and not isinstance(given, Mapping):
            return _refused(f"The variables must be a map by name, not {type(given).__name__}.", BAD_USER_INPUT)
        is_new, cached, variables = False, None, variables or {}
        while True:
            try:
                limits = self.limits
                cached = self._cache.of(self.session, limits, is_new=is_new)
                if text is not None and (not (extensions or limits.persisted_only) or RUN.get(None) is not None):
                    document = text  # that of a field's code need not be stored
                else:
                    document = self._cache.text_of(text, extensions, limits, self.stored)
                if (operations := cached.documents.get(document)) is None:
                    lifted = _lift(cached, document, variables, operation_name) if self._lifts else None
                    if lifted is not None and (may_change or not lifted[0].is_mutation):
                        return self._run(cached, *lifted, document)
                    operations = cached.operations(document)
                operation = select_operation(operations, operation_name)
                if operation.introspects and not is_new:  # it may read no row, and so never notice
                    raise StalePlan
                if operation.is_subscription and not is_rerun:
                    return self._subscribe(document, operation_name, own_inputs(variables))
                if operation.is_mutation and not may_change:
                    return _refused("A mutation cannot be sent this way.", MUTATION_REFUSED)
                return self._run(cached, operation, operation.request(variables))
            except StalePlan:
                is_new = True
            except FieldMismatch as error:
                assert cached is not None
                cached.read_any(error.label)
            except RequestError as error:
                if (
                    not is_new
                    and self.session.transaction_state.rows is None
                    and (self._cache.of(self.session, self.limits, is_new=True) is not cached)
                ):
                    continue  # the request may be valid for the tables as they are now
                return _response(None, error.errors)
            except (PhantomError, GraphQLError, MemoryError) as error:
                entities = () if cached is None else cached.schema.entities.values()  # for a deferred constraint
                return _response(None, [field_error(error, (), (), entities)])

    def _subscribe(self, text: str, operation_name: str | None, variables: Mapping[str, object]) -> GraphqlSubscription:
        own = GraphqlSession(self.session.another())
        own.limits, own.session.settings.statement_timeout_s = self.limits, self.limits.timeout_s
        own._stored = self._stored

        def request() -> tuple[Request, int]:
            """Returns the request, and the version of the catalog that it is compiled for."""
            cached = own._cache.of(own.session, own.limits, is_new=True)
            operation = select_operation(cached.operations(text), operation_name)
            return operation.request(variables), cached.schema.catalog.version

        def bind() -> BoundQuery:
            """Called again when the catalog has changed."""
            current, version = request()
            field = current.compiled.fields[0]
            return BoundQuery(
                field.query, current.parameters, version, field.key, partial(_pushed_response, current.compiled)
            )

        def refuse(error: PhantomError) -> GraphqlResult:
            if isinstance(error, GraphqlFailed):
                return _response(None, cast("list[GraphQLFormattedError]", error.errors))
            return _response(None, error.errors if isinstance(error, RequestError) else [field_error(error, (), ())])

        first, _ = request()
        field = first.compiled.fields[0]
        if first.compiled.routine is not None:
            from phantomdb.plugin import LiveCall

            run = partial(own._rerun, text, operation_name, variables)
            call = LiveCall(own.session, run, first.compiled, dict(variables))
            subscription = GraphqlSubscription(call.subscribe(), None, refuse)
        elif field.query is not None:  # subscribers of one query share its responses
            result = LiveResult(own.session, bind, has_steps=field.has_steps)
            subscription = GraphqlSubscription(result.subscribe(), None, refuse)
        else:
            subscription = GraphqlSubscription(
                field.stream(own.session, first.parameters), partial(_pushed_response, first.compiled), refuse
            )
        return subscription.list_as(own.session, self.session, text)

    def _rerun(
        self, text: str, operation_name: str | None, variables: Mapping[str, object], session: Session
    ) -> tuple[bytes, GraphqlResult]:
        """Runs a subscription with fields in Python as a query, for a LiveCall. An error of a field is a result, since
        a commit may mend it. Raises GraphqlFailed for those that no commit would."""
        graphql: GraphqlSession = session.frontend("graphql")
        graphql._limits, graphql._stored = self._limits, self._stored
        result = graphql._begin(text, variables, operation_name, None, False, is_rerun=True)
        assert isinstance(result, GraphqlResult)
        if result.errors and (
            _data_of(result) is None
            or any(LiveCall.is_interruption(error["extensions"]["code"]) for error in result.errors)
        ):
            raise GraphqlFailed.of(result.errors)
        return result.json, result

    def _run(self, cached: CachedSchema, operation: Operation, request: Request, lifted: str = "") -> GraphqlResult:
        """`lifted`: the text whose constants have become variables of the request."""
        if not operation.is_mutation:
            return _with_locations(self._query(cached, operation, request), lifted)
        try:
            return self._values(cached, operation, request, partial(_committed_response, request.compiled, lifted))
        except _MutationFailed as failed:
            return _with_locations(failed.response, lifted)

    def _query(self, cached: CachedSchema, operation: Operation, request: Request) -> GraphqlResult:
        if operation.is_explained:
            return self._explain(cached, operation, request)
        if request.compiled.routine is not None:  # computed fields run their statements while the response is written
            return self._values(cached, operation, request, partial(_response_of, request.compiled))
        values = self._values(cached, operation, request, _unchanged)
        if request.compiled.is_simple and self.session.transaction_state.rows is None:
            self._note_collections(cached.schema, request.compiled)
        return _response_of(request.compiled, values)

    def _note_collections(self, schema: Schema, compiled: CompiledOperation) -> None:
        """Their fields decide about the schema and change without the catalog. A server's loop cannot sample them, so
        it only tests that they are still these."""
        if compiled.collections is None or compiled.collections:
            tables = [schema.catalog.get(number) for field in compiled.fields for number in field.tables]
            compiled.collections = [
                (table, self.session.engine.fields.of(table))
                for table in tables
                if isinstance(table, Table) and table.is_flexible
            ]

    def _explain(self, cached: CachedSchema, operation: Operation, request: Request) -> GraphqlResult:
        """Runs the fields with profiling. The response has an extension with the plans."""
        executor, outer = self.session.executor, self.session.program_plans
        inner: dict[tuple[str, str], dict[str, object]] = {}
        if self.session.sees_plans:  # nobody else may read the App's statements
            self.session.program_plans = inner
        else:
            cached.schema.rights.require_statistics("@explain")
        executor.profiles = []
        try:
            result = self._values(cached, operation, request, partial(_response_of, request.compiled))
            queries = {field.name: field.query for field in request.compiled.fields if field.query is not None}
            plans = explain_queries(self.session, queries, request.parameters)
            plans |= {"statements": list(inner.values())} if inner else {}
            return _response(_data_of(result), result.errors or [], plans)
        finally:
            executor.profiles, self.session.program_plans = None, outer

    def _values(
        self, cached: CachedSchema, operation: Operation, request: Request, use: Callable[[list[object]], T]
    ) -> T:
        """Runs the fields and passes their values, or errors, to `use` before the transaction ends; returns its result.
        Raises _MutationFailed or StalePlan."""
        session, writes = self.session, operation.is_mutation
        if not writes:
            counter = self._counter_of(operation)
            began_s = 0.0 if counter is None else counter.start_clock()
            compiled, catalog = request.compiled, cached.schema.catalog
            fetched = (
                read_inline(session, compiled.fields, request.parameters, catalog)
                if compiled.is_simple
                else "sql_context"
            )
            if not isinstance(fetched, str):
                if counter is not None:
                    counter.note(session, began_s, 0)
                return use(fetched)
            session.engine.shortcuts.missed(fetched)
        if self._text is not None and not self._is_listed:  # only now: the fast path is not shown
            session.backend.begin(session, "graphql", self._text)
            self._is_listed = True
            session.backend.require_alive()
        if not request.compiled.fields:
            return use([])
        routine = request.compiled.routine
        commits = session.transaction_state.rows is None and (writes or routine is not None)
        work = _Execution(session, cached.schema, request, use, writes, commits).work
        whole = partial(session.run_statement, work, writes=writes, uses_rows=routine is None or not writes)
        settings, most = session.settings, cached.schema.limits.timeout_s
        before = settings.statement_timeout_s
        if most is not None and (before is None or most < before):
            settings.statement_timeout_s = most
        try:
            return run_until_committed(session, whole, routine) if commits and routine is not None else whole()
        finally:
            if settings.statement_timeout_s != before:
                settings.statement_timeout_s = before
            if commits:
                session.known_answer = None

    def _counter_of(self, operation: Operation) -> RunCounter | None:
        """The texts that share an operation differ in their constants, which no other session may see."""
        if operation.counter is None and self._text is not None and not self._is_listed:
            text = self.session.backend.counted_text("graphql", self._text)
            operation.counter = RunCounter("graphql", text, is_sampled=True)
        return operation.counter


class _Execution(msgspec.Struct, Generic[T]):
    """The work of a request as a statement of its session. `use` gets the values of the fields, or their errors.
    `commits`: the request has a transaction of its own."""

    session: Session
    schema: Schema
    request: Request
    use: Callable[[list[object]], T]
    writes: bool
    commits: bool

    def work(self, rows: RowTransaction) -> T:
        """An operation with fields in Python runs as SQL runs a DO block: it is one statement with others inside. Those
        of a query share its snapshot. If it fails or starts again, its side effects are dropped with its writes."""
        session, request = self.session, self.request
        if session.permanent_catalog(rows).version != self.schema.catalog.version:
            raise StalePlan
        for tables in request.compiled.tables:
            rows.use_tables(tables)
        run = Run(session, rows, request.parameters, request.variables)
        if request.compiled.routine is None:
            result = self._run_fields(run)
        else:
            calls = session.transaction_state.after_commit
            count, token = len(calls), RUN.set(run)
            try:
                result = session.nested(rows.unguarded, self._run_fields, not self.writes, True, (run,))
            except BaseException:
                del calls[count:]
                raise
            finally:
                RUN.reset(token)
        if self.commits and isinstance(result, GraphqlResult):
            session.known_answer = result.json  # stored with the commit, for a client that loses its server
        return result

    def _run_fields(self, run: Run) -> T:
        compiled, values = self.request.compiled, []
        for field in compiled.fields:
            try:
                if compiled.routine is None or type(field) is CompiledResolver:
                    values.append(field.run(run))
                else:
                    values.append(_as_statement(run, field.run, writes=self.writes))
            except (RetryableConflict, StalePlan, FieldMismatch, MemoryError, MemoryBudgetExceeded):
                raise
            except Exception as error:  # noqa: BLE001 - a field may be a user's function
                if self.writes:
                    entities = self.schema.entities.values()
                    entry = field_error(error, field.nodes, (field.name,), entities, is_admins=compiled.is_admins)
                    raise _MutationFailed([entry]) from None
                values.append(error)
        return self.use(values)


def _as_statement(run: Run, run_field: Callable[[Run], T], *, writes: bool) -> T:
    """Runs a generated field beside those in Python."""
    return run.session.run_statement(lambda _rows: run_field(run), writes=writes)


def _lift(
    cached: CachedSchema, text: str, variables: Mapping[str, object], operation_name: str | None
) -> tuple[Operation, Request] | None:
    """The operation and request for a text whose constants are lifted into variables; None: parse the text as it is."""
    key = text, operation_name
    if not variables and (cached_request := cached.requests.get(key)) is not None:
        return cached_request
    lifted = cached.lifted(text)
    if lifted is None:
        return None
    try:
        operation = select_operation(lifted.operations, operation_name)
        runnable = operation, operation.request({**variables, **lifted.variables})
    except (PhantomError, GraphQLError):  # parsing the text as it is reports it in its own terms
        return None
    if not variables and not operation.is_mutation and len(text) <= CACHED_CHARACTERS:
        cached.requests.put(key, runnable)
        cached.schema.cached_bytes += 2 * len(text)
    return runnable


def _known_query(
    cached: CachedSchema, text: str, variables: Mapping[str, object], operation_name: str | None
) -> tuple[Operation, Request] | None:
    """The operation and request for a text that may be brief, if they need no parsing and no compiling. May raise
    RequestError."""
    if len(text) > TEXT_CHARACTERS_MAX:
        return None
    if not variables and (known := cached.requests.get((text, operation_name))) is not None:
        return known
    if (parsed := cached.parsed(text)) is None:
        return None
    operation, variables = select_operation(parsed.operations, operation_name), {**variables, **parsed.variables}
    if operation.counter is None or len(msgspec.json.encode(variables)) > VARIABLES_BYTES_MAX:
        return None
    request = operation.compiled_request(variables)
    return None if request is None else (operation, request)


def _known_mutation(
    cached: CachedSchema, text: str, variables: Mapping[str, object], operation_name: str | None
) -> Request | None:
    """The request for a small mutation, if it needs no parsing and no compiling. May raise RequestError."""
    if len(text) > TEXT_CHARACTERS_MAX or (parsed := cached.parsed(text)) is None:
        return None
    operation, variables = select_operation(parsed.operations, operation_name), {**variables, **parsed.variables}
    return operation.compiled_request(variables) if operation.is_mutation and _are_few(variables) else None


def _are_few(variables: dict[str, object]) -> bool:
    """Whether a server's loop has the time to check these variables."""
    values: list[object] = [variables]
    characters = 0
    for value in values:
        if isinstance(value, str):
            characters += len(value)
        elif isinstance(value, dict | list):
            if len(values) + len(value) > ROUTED_VALUES_MAX:
                return False
            values += value.values() if isinstance(value, dict) else value
    return characters <= TEXT_CHARACTERS_MAX


class _Data(msgspec.Struct):
    data: msgspec.Raw | msgspec.UnsetType = msgspec.UNSET


def _with_locations(result: GraphqlResult, text: str) -> GraphqlResult:
    """The result of a lifted document, with the locations of its errors in the original `text`, if there is one."""
    if not (text and result.errors):
        return result
    return _response(_data_of(result), with_locations(result.errors, text), result.extensions)


def _data_of(result: GraphqlResult) -> bytes | None:
    data = msgspec.json.decode(result.json, type=_Data).data
    return None if data is msgspec.UNSET else bytes(data)


class _MutationFailed(Exception):
    """A field failed: the whole request is rolled back."""

    def __init__(self, errors: list[GraphQLFormattedError]) -> None:
        super().__init__()
        self.response = _response(b"null", errors)


def _committed_response(compiled: CompiledOperation, lifted: str, values: list[object]) -> GraphqlResult:
    """The response of a mutation, written before the commit. Raises _MutationFailed if an error in the selected fields
    has made a root field null, which would say that it did not happen."""
    response = _response_of(compiled, values)
    if not response.errors:
        return response
    if (data := response.data) is None or any(data[error["path"][0]] is None for error in response.errors):
        raise _MutationFailed(response.errors)
    return _with_locations(response, lifted)


def _unchanged(values: list[object]) -> list[object]:
    return values


def _failing(compiled: CompiledOperation, values: list[object]) -> ObjectShape:
    """The shape of `data` if the value of some fields is an error."""

    def raising(error: Exception) -> str:
        raise error

    failed = ValueShape(json_writer.WRITTEN, raising)
    return ObjectShape(
        [
            (
                name,
                index,
                presence,
                failed if index >= 0 and isinstance(values[index], Exception) else shape,
                is_nullable,
            )
            for name, index, presence, shape, is_nullable in compiled.members
        ]
    )


def _response_of(compiled: CompiledOperation, values: list[object]) -> GraphqlResult:
    """The response for the value, or error, of each field."""
    shape = compiled.shape
    for value in values:
        if isinstance(value, Exception):
            shape = _failing(compiled, values)
            break
    data, errors = json_writer.write(shape, tuple(values))
    if not errors:
        return GraphqlResult(b'{"data":%b}' % data)
    nodes = {field.name: field.nodes for field in compiled.fields}
    described = partial(field_error, is_admins=compiled.is_admins)
    return _response(data, [described(error, nodes.get(str(path[0]), ()), path) for path, error in errors])


def _pushed_response(compiled: CompiledOperation, value: object) -> GraphqlResult:
    """A result of a subscription."""
    return _response_of(compiled, [value])


def _refused(message: str, code: str) -> GraphqlResult:
    return _response(None, [formatted(GraphQLError(message), code)])


def _response(
    data: bytes | None, errors: list[GraphQLFormattedError], extensions: dict[str, object] | None = None
) -> GraphqlResult:
    parts = [b'"errors":' + msgspec.json.encode(errors)] if errors else []
    parts += [] if data is None else [b'"data":' + data]
    parts += [] if extensions is None else [b'"extensions":' + msgspec.json.encode(extensions)]
    return GraphqlResult(b"{" + b",".join(parts) + b"}", errors or None, extensions)
