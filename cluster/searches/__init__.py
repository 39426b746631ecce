"""Searches of a sharded table's index. Its entries lie with their rows, so each group runs the index's method on its
own entries, with its own cache of pieces.

    the statement's node                     each group's leader
        |---- count ------------------------------>|      only for scores that depend on all rows
        |---- the best n, by the summed counts --->|      again with a larger n if the statement needs more
        merges the row keys, and reads their rows

A group keeps nothing of a search between requests, so its leader may change at any time. Whenever the groups cannot
search, the statement's node runs the method itself, and fetches the entries like any other keys.

messages.py     requests and answers
asking.py       the statement's side
answering.py    the group's side; query/indexes/groups.py has what a method sees of the whole index there
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine


def answer_search(engine: Engine, hash_slots: int, snapshot: int, request: bytes) -> bytes:
    """The `search` of a group's Participant. A node loads the code with its first search."""
    from phantomdb.cluster.searches.answering import answer

    return answer(engine, hash_slots, snapshot, request)
