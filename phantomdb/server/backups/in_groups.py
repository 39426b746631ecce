"""The orders for the parts of a base (phantomdb/backups/parts.py), on their way to the leaders of the groups."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.backups.parts import Order, Written, carry_out
from phantomdb.backups.places import GivenPlaces
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import InvalidArgument, PhantomError

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.query.engine import QueryEngine

WRITE_PART: Method[tuple[int, Order], Written] = Method("backup_part", tuple[int, Order], Written, timeout_s=60.0)


class GroupBackups:
    """One for each node. `catch_up` readies the node for snapshots of the calling thread."""

    def __init__(
        self,
        transactions: Transactions,
        owners: Callable[[], bytes],
        engine: Callable[[], QueryEngine],
        catch_up: Callable[[], object],
    ) -> None:
        self._transactions, self._owners, self._engine, self._catch_up = transactions, owners, engine, catch_up
        transactions.serve_blocking(WRITE_PART, self._write)

    def ask(self, orders: Sequence[Order]) -> list[Written | None]:
        """Implements AskGroups."""
        owners = self._owners()
        requests = [(owners[order.hash_slots.bit_length() - 1], order) for order in orders]
        return self._transactions.wait(self._ask(requests))

    async def _ask(self, requests: Sequence[tuple[int, Order]]) -> list[Written | None]:
        agent = self._transactions.agent
        answers = [agent.tasks.start(agent.leaders.ask(request[0], WRITE_PART, request)) for request in requests]
        written: list[Written | None] = [None] * len(answers)
        for at, answer in enumerate(answers):
            with suppress(PhantomError):
                written[at] = await answer
        return written

    def _write(self, _node: int, request: tuple[int, Order]) -> Written:
        """A node writes only to a place that it was given itself."""
        (group, order), engine = request, self._engine()
        self._transactions.agent.leaderships.of(group)  # raises Elsewhere
        if (place := engine.shared(GivenPlaces).get(order.place)) is None:
            raise InvalidArgument("this node lacks that backup destination; give every node the same --backup-to")
        self._catch_up()
        return carry_out(engine.store, place, order)
