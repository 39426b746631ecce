"""Limits of one request, and the meter that checks them while the request is compiled.

    { airline { name  flight(limit: 10) { id } } }       depth 3, 4 fields, cost 1 + 100 + 100 + 100 * 10

The cost is the number of values that the response may have: a field counts once for each row it may be written for. A
list without a limit counts as `ASSUMED_ROWS`, or inside another list as `ASSUMED_INNER_ROWS`. The sizes of tables play
no part, since a refusal would tell of hidden rows. Nothing runs before the whole operation has been checked; what it
really takes is limited by the server's budgets of memory and time."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Self

import msgspec
from graphql import FieldNode, GraphQLError
from msgspec.structs import asdict

from phantomdb.plugin import InvalidParameterValue, PublicStruct

LIMITS = "request.graphql.limits"  # a setting with Limits as JSON, by which a remote session can narrow its own
ASSUMED_ROWS, ASSUMED_INNER_ROWS = 100, 10
TOO_DEEP, TOO_MANY_FIELDS, TOO_COSTLY = "query_too_deep", "too_many_fields", "query_too_costly"
PAGE_TOO_LARGE, TOO_MANY_ROWS = "page_too_large", "too_many_rows"
_ADVICE = {
    TOO_DEEP: "ask for the inner fields in another request",
    TOO_MANY_FIELDS: "split it into several requests",
    TOO_COSTLY: "give its lists a smaller `limit` (connections: `first`), or ask for fewer fields",
    PAGE_TOO_LARGE: "ask for the next rows with `offset`, or use the connection",
}
READ_FEWER = "ask for fewer with limit, and for the next ones with offset, or use the connection"
WRITE_FEWER = (
    "a mutation answers with each of its rows, so nothing has changed; change fewer rows at a time, or use the field "
    "that ends with Many, which only counts them"
)


class Limits(PublicStruct, frozen=True):
    """The limits of each request; None means no limit. Set GraphqlSession.limits."""

    text_bytes: int | None = 1 << 20  # of the document                         document_too_large
    tokens: int | None = 20_000  # ... in it                               document_too_large
    depth: int | None = 30  # fields inside each other                query_too_deep
    fields: int | None = 5_000  # response keys, aliases counted          too_many_fields
    cost: int | None = None  # values the response may have            query_too_costly
    page_rows: int | None = None  # rows of one list                        page_too_large, too_many_rows
    written_rows: int | None = 100_000  # rows that a request writes              too_many_rows
    timeout_s: float | None = None  # of the whole request                    statement_timeout
    introspection: bool = True  # whether requests may use __schema and __type
    persisted_only: bool = False  # whether only documents run that persist() has stored


@lru_cache(maxsize=64)
def stricter(first: Limits, second: Limits) -> Limits:
    """The limits that allow only what both allow."""
    both = asdict(first)
    for name, value in asdict(second).items():
        if both[name] is None or (value is not None and value < both[name]):
            both[name] = value
    both["introspection"] = first.introspection and second.introspection
    both["persisted_only"] = first.persisted_only or second.persisted_only
    return Limits(**both)


@lru_cache(maxsize=64)
def narrowed(limits: Limits, setting: str) -> Limits:
    """The limits within those of the setting LIMITS. May raise InvalidParameterValue."""
    try:
        return stricter(limits, msgspec.json.decode(setting, type=Limits))
    except msgspec.DecodeError as error:
        raise InvalidParameterValue(f"{LIMITS} must be a JSON object with fields of Limits: {error}") from None


class Meter:
    """Adds up the depth, fields and cost of one operation."""

    def __init__(self, limits: Limits) -> None:
        self.limits = limits
        self.field_count = self._cost = 0
        self._rows = 1  # for how many rows the current fields may be written
        self._outer_rows: list[int] = []  # the same for each field around them

    def field(self, arguments: Mapping[str, object]) -> Self:
        """Wraps the compilation of a field and its subfields. GraphQLError with a code: a limit is exceeded."""
        self._outer_rows.append(self._rows)
        self.field_count += 1
        _require(len(self._outer_rows), self.limits.depth, TOO_DEEP, "levels deep")
        _require(self.field_count, self.limits.fields, TOO_MANY_FIELDS, "fields")
        self.add_cost(self._rows)
        return self

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        self._rows = self._outer_rows.pop()

    def add_alias(self, node: FieldNode) -> None:
        """For a field that its type has only once, such as `edges`: it counts if an alias may repeat it."""
        if node.alias is not None:
            self.field_count += 1
            _require(self.field_count, self.limits.fields, TOO_MANY_FIELDS, "fields")
            self.add_cost(self._rows)

    def add_list(self, count: object) -> None:
        """Counts the fields below once for each row of a list. `count`: the limit in the request, if any."""
        if isinstance(count, int):
            _require(count, self.limits.page_rows, PAGE_TOO_LARGE, "rows in one list")
        else:
            count = ASSUMED_ROWS if self._rows == 1 else ASSUMED_INNER_ROWS
        self._rows *= count

    def add_values(self, count: object) -> None:
        """Counts a list of values, which has no fields below it."""
        self.add_list(count)
        self.add_cost(self._rows)

    def add_cost(self, value_count: int) -> None:
        self._cost += value_count
        _require(self._cost, self.limits.cost, TOO_COSTLY, "values in its response")

    def check_page(self, advice: str) -> Callable[[list[object]], list[object]] | None:
        """A function that returns a list unchanged, or raises an error if it has too many rows."""
        most = self.limits.page_rows
        if most is None:
            return None

        def check(rows: list[object]) -> list[object]:
            if len(rows) > most:
                raise GraphQLError(
                    f"there are more than {most} rows: {advice}",
                    extensions={"code": TOO_MANY_ROWS},
                )
            return rows

        return check


def _require(value: int, most: int | None, code: str, what: str) -> None:
    if most is not None and value > most:
        raise GraphQLError(f"a request may have {most} {what}, not {value}: {_ADVICE[code]}", extensions={"code": code})
