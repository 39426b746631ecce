"""The planner's sample of a sharded table. The groups take it from their own stores, so the counted rows stay there.

a large table that is hashed by its whole key    one group stands for all, since its rows are a random part
any other                                        all groups at once, and again those that have far more than their share
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from msgspec import DecodeError, msgpack
from msgspec.structs import replace

from phantomdb.cluster.fragments.messages import WRITES_BYTES, Declined, Sample, Sampled
from phantomdb.cluster.fragments.portable import table_for_groups
from phantomdb.cluster.fragments.row_sets import RowCodec
from phantomdb.core._ext.storage.sharding import decode
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.messages import Read
from phantomdb.core.storage.sharding.pushdown import ShardedRanges, Share
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT, HashSlotsMoved
from phantomdb.query._ext.rows import sample_rows
from phantomdb.query.catalog import codec
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import Table
from phantomdb.query.planning.sampling import COUNTED_ROWS, SAMPLED_ROWS, sample_by_reading, some_of
from phantomdb.query.plans.plan import ROW_KEY, ROW_RECORD
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.sharding_rules import hashed_positions
from phantomdb.query.values import BYTES

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine

Rows = list[tuple[Any, ...]]
SLACK = 1.5  # a group is asked for so many times its share, so that chance seldom causes another trip
MOST_BYTES = 4 << 20  # of a group's answer
MOST_COUNTED_BYTES = 256 << 20  # that a group reads, well within the time limit of a request
PROBED_ROWS = 16  # tell the size of the rows
KEPT_LAYOUTS = 64
_decode_sampled = msgpack.Decoder(Sampled).decode


def sample_in_groups(
    engine: Engine, table: Table, numbers: Sequence[int], core: TransactionCore | None
) -> tuple[float, Rows] | None:
    """Returns what statistics.sample_of() does, or None if this node has to read the rows. Raises GroupUnavailable."""
    routing = engine.routing
    if routing is None or (core is not None and routing.rules.written_by(core)):
        return None
    snapshot = routing.present() if core is None else 0
    if (ranges := ShardedRanges.of(engine, core, snapshot, [table.id], optional=[table.large_values_id])) is None:
        return None
    try:
        row_count, rows = _Sampling(ranges, table, [ROW_KEY, *numbers]).of_table()
    except (Declined, HashSlotsMoved, DecodeError):
        return None
    return row_count, [row[1:] for row in sorted(rows, key=lambda row: row[0])]


class _Sampling:
    def __init__(self, ranges: ShardedRanges, table: Table, numbers: list[int]) -> None:
        self._ranges, self._numbers, self._codec = ranges, numbers, _codec_of(table, numbers)
        self._table, self._definition = table, codec.encode(replace(table_for_groups(table), indexes=()))
        self._found: dict[Share, Sampled] = {}

    def of_table(self) -> tuple[float, Rows]:
        expected = {share: share.hash_slots.bit_count() / HASH_SLOT_COUNT for share in self._ranges.shares()}
        requests = {share: self._request(share, SLACK * part) for share, part in expected.items()}
        if len(hashed_positions(self._table, None)) == len(self._table.key_places):
            one = list(expected)[self._table.id % len(expected)]  # the same at every node, so that they agree
            requests[one] = replace(self._request(one, expected[one]), most_rows=SAMPLED_ROWS)
            self._ask({one: requests[one]})
            if (row_count := self._found[one].row_count) >= requests[one].counted_rows:
                return row_count / expected[one], self._rows(one, SAMPLED_ROWS)
        self._ask({share: request for share, request in requests.items() if share not in self._found})
        self._ask(
            {
                share: self._request(share, SLACK * part)
                for share, part in self._parts().items()
                if requests[share].most_rows < min(_rows_for(part), self._found[share].row_count)
            }
        )
        rows = [row for share, part in self._parts().items() for row in self._rows(share, _rows_for(part))]
        return sum(found.row_count for found in self._found.values()), rows

    def _parts(self) -> dict[Share, float]:
        """Returns each group's part of the table's rows."""
        total = max(1.0, sum(found.row_count for found in self._found.values()))
        return {share: found.row_count / total for share, found in self._found.items()}

    def _request(self, share: Share, part: float) -> Sample:
        """Returns the request for this part of what one server would count and keep."""
        part = min(part, 1.0)
        counted_rows = max(round(COUNTED_ROWS * part), SAMPLED_ROWS + 1)
        return Sample(self._definition, self._numbers, share.writes, counted_rows, _rows_for(part))

    def _ask(self, requests: Mapping[Share, Sample]) -> None:
        if requests:
            answers = self._ranges.ask(Read.FRAGMENT, [(share, msgpack.encode(one)) for share, one in requests.items()])
            if not all(answers):
                raise Declined
            self._found.update(zip(requests, map(_decode_sampled, answers), strict=True))

    def _rows(self, share: Share, most: int) -> Rows:
        return some_of(list(map(tuple, self._codec.decode(self._found[share].rows))), most)


def answer_sample(engine: Engine, snapshot: int, request: Sample) -> bytes:
    """Returns a group's answer from its store's `engine`, or empty bytes to decline."""
    try:
        core = TransactionCore(engine, False, snapshot, WRITES_BYTES)  # it is never committed
        try:
            TransactionKeySpace(core, ROWS_PREFIX).write([(key[1:], value) for key, value, _ in decode(request.writes)])
            answer = _sampled(core, _layout_of(request.table), request)
        finally:
            core.rollback()
    except (Declined, PhantomError, TypeError, ValueError, OverflowError):  # a plain read finds what is wrong
        return b""
    return msgpack.encode(answer) if len(answer.rows) <= MOST_BYTES else b""


@lru_cache(KEPT_LAYOUTS)
def _layout_of(definition: bytes) -> TableLayout:
    """Every node asks every group about a table that changes, and its definition costs as much as a small sample."""
    return TableLayout(codec.decode(definition, Table))


def _sampled(core: TransactionCore, layout: TableLayout, request: Sample) -> Sampled:
    count, size, _, _ = sample_rows(layout.reader(core.engine, ()), core, *layout.range(), PROBED_ROWS, 0)
    if size * request.counted_rows > MOST_COUNTED_BYTES * count:
        raise Declined
    row_count, rows = sample_by_reading(
        core.engine, layout, request.columns, core, request.counted_rows, request.most_rows
    )
    return Sampled(row_count, _codec_of(layout.table, request.columns).encode(some_of(rows, request.most_rows)))


def _codec_of(table: Table, numbers: Sequence[int]) -> RowCodec:
    return RowCodec([BYTES if one in (ROW_KEY, ROW_RECORD) else table.column_by_id(one).type for one in numbers])


def _rows_for(part: float) -> int:
    return math.ceil(SAMPLED_ROWS * part)
