"""Constraints whose rows lie in several groups: statements that keep them as SQL's do, and their check.

    foreign key    a child reads its parent; a parent that is deleted reads the range of its children, in all groups
    unique key     a user lies in any group, and the entry of its name in one
    exclusion      a booking lies in any group, and reads the range of its room in all

Each statement is right if it runs alone. So a constraint that is broken after any commit is a fault of the protocol.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random

from phantomdb.cluster.tasks import Coro
from tests.simulator.invariants import Violation
from tests.simulator.transactions.history import History, Key, Table
from tests.simulator.transactions.sessions import Session

Statement = Callable[[Session, int], Coro[set[Key]]]  # returns its writes
NUMBERS = 2  # of parents, names and rooms: few, so that statements meet
ATTEMPTS = 20  # of a statement at "read committed"
RETRY_S = 0.01  # in place of a wait for the transaction that is in its way


class Constraints:
    """`hash_slots`: where rows may lie; ROOT is one of them."""

    def __init__(self, random: Random, hash_slots: Sequence[int]) -> None:
        self._random, self._hash_slots = random, hash_slots
        self._parents = [Key(random.choice(hash_slots), number, Table.PARENTS) for number in range(NUMBERS)]
        self._names = [Key(random.choice(hash_slots), number, Table.NAMES) for number in range(NUMBERS)]

    def _keys(self, table: Table, number: int) -> list[Key]:
        return [Key(hash_slot, number, table) for hash_slot in self._hash_slots]

    def _any_key(self, table: Table, number: int) -> Key:
        return Key(self._random.choice(self._hash_slots), number, table)

    # ---- statements ------------------------------------------------------------------------------

    async def transaction(self, session: Session) -> None:
        """One or two statements, which share no key: a session does not read its own writes."""
        random, tasks = self._random, session.node.agent.tasks
        statements: list[Statement] = [self._add_child, self._add_child, self._change_parent, self._change_parent]
        statements += [self._add_or_remove_user, self._book_or_cancel]
        session.locks_reads = False
        writes: set[Key] = set()
        await session.begin()
        for number in random.sample(range(NUMBERS), random.choice([1, 1, 2])):
            statement = random.choice(statements)
            if session.is_pessimistic:
                await _run_until_locked(session, statement, number)
            else:
                writes |= await statement(session, number)
            await tasks.sleep(random.choice([0, 0, 0.01, 0.05]))
        await session.commit(writes)

    async def _add_child(self, session: Session, number: int) -> set[Key]:
        """A program may also read the parent as any other key."""
        look = self._random.choice([session.refer_to, session.exists])
        return {self._any_key(Table.CHILDREN, number)} if await look(self._parents[number]) else set()

    async def _change_parent(self, session: Session, number: int) -> set[Key]:
        """Inserts it, updates it, or deletes it with its children."""
        parent = self._parents[number]
        if await session.read([parent]) == [None] or self._random.random() < 0.2:
            return {parent}
        return session.delete([parent, *await session.find(self._keys(Table.CHILDREN, number))])

    async def _add_or_remove_user(self, session: Session, number: int) -> set[Key]:
        name, users = self._names[number], self._keys(Table.USERS, number)
        if not await session.exists(name):
            return {name, self._any_key(Table.USERS, number)}
        seen = await session.read(users)
        return session.delete([name, *(user for user, writer in zip(users, seen, strict=True) if writer)])

    async def _book_or_cancel(self, session: Session, number: int) -> set[Key]:
        bookings = await session.find(self._keys(Table.BOOKINGS, number))
        return session.delete(bookings) if bookings else {self._any_key(Table.BOOKINGS, number)}

    # ---- the check -------------------------------------------------------------------------------

    def check(self, history: History) -> None:
        def existing(keys: Sequence[Key], ts: int) -> list[Key]:
            return [key for key in keys if history.value(key, ts) is not None]

        for number, (parent, name) in enumerate(zip(self._parents, self._names, strict=True)):
            children, users = self._keys(Table.CHILDREN, number), self._keys(Table.USERS, number)
            bookings = self._keys(Table.BOOKINGS, number)
            for ts in history.changes([parent, *children]):
                if (orphans := existing(children, ts)) and not existing([parent], ts):
                    raise Violation(f"foreign key: at {ts}, {orphans} have no parent")
            for ts in history.changes([name, *users]):
                if len(named := existing(users, ts)) != len(entries := existing([name], ts)):
                    raise Violation(f"unique key: at {ts}, {named} have the entries {entries}")
            for ts in history.changes(bookings):
                if len(booked := existing(bookings, ts)) > 1:
                    raise Violation(f"exclusion: at {ts}, {booked} have the same room")


async def _run_until_locked(session: Session, statement: Statement, number: int) -> None:
    """Runs a statement at "read committed" until it has its intents; one that never gets them has no effect."""
    for _ in range(ATTEMPTS):
        await session.begin()
        if await session.validate_and_lock(await statement(session, number)):
            return
        await session.node.agent.tasks.sleep(RETRY_S)
