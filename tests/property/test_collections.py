"""Collections against a plain dict: any calls, with indexes, in transactions that are committed or rolled back.

The model tests filters with the matcher of the document frontend, which has tests of its own; what is tested here is
that collections find, change and index just the documents they should, by either of their two ways (documents.py).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

import pytest
from bson import Decimal128
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)
from pymongo.errors import DuplicateKeyError

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document import values
from phantomdb.frontends.document.calls.fast import FastCollection
from phantomdb.frontends.document.errors import BadValue
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.sorting import compile_sort_key
from phantomdb.frontends.document.updates.compiler import compile_update

IDS = st.sampled_from([0, 1, 2, 3, 4.0, 2.5, "a", "b", None, True, Decimal128("1.5"), {"x": 1}])
SCALARS = st.sampled_from([0, 1, 2, 1.0, 1.5, -3, "x", "y", "", None, True, b"z", Decimal128("2")])
VALUES = SCALARS | st.lists(SCALARS, max_size=3) | st.fixed_dictionaries({"c": SCALARS | st.lists(SCALARS, max_size=2)})
DOCUMENTS = st.fixed_dictionaries({}, optional={"a": VALUES, "b": VALUES, "u": SCALARS})
PATHS = st.sampled_from(["a", "b", "a.c", "b.c", "u", "_id"])
NUMBERS = st.sampled_from([-3, 0, 1, 1.5, 2])
CONDITIONS = SCALARS | st.one_of(
    st.fixed_dictionaries({"$gte": NUMBERS, "$lt": NUMBERS}),
    st.fixed_dictionaries({"$gt": NUMBERS}),
    st.fixed_dictionaries({"$in": st.lists(SCALARS, max_size=3)}),
    st.fixed_dictionaries({"$ne": SCALARS}),
    st.fixed_dictionaries({"$exists": st.booleans()}),
)
FILTERS = st.dictionaries(PATHS, CONDITIONS, max_size=2)
UPDATES = st.one_of(
    st.fixed_dictionaries({"$set": st.dictionaries(st.sampled_from(["a", "b", "u"]), VALUES, min_size=1)}),
    st.fixed_dictionaries({"$unset": st.fixed_dictionaries({"a": st.just(1)})}),
    st.fixed_dictionaries({"$max": st.fixed_dictionaries({"u": NUMBERS})}),
)
INDEXES: list[tuple[list[tuple[str, int]], dict[str, Any]]] = [
    ([("a", 1)], {}),
    ([("a.c", -1)], {}),
    ([("b", 1), ("a", -1)], {}),
    ([("u", 1)], {"unique": True, "sparse": True}),
    ([("b", -1)], {"partialFilterExpression": {"b": {"$gt": 0}}}),
]


def same(a: Any, b: Any) -> bool:
    return values.encode(a) == values.encode(b)


class Collections(RuleBasedStateMachine):
    """`model`: _id as a key of the order of all values -> document."""

    @initialize()
    def open(self) -> None:
        self.files = MemoryFileSystem()
        self.db = phantomdb.open("/db", file_system=self.files, durability="none")
        self.found = self.db.collection("found")
        self.model: dict[Any, Any] = {}
        self.before: dict[Any, Any] | None = None  # of the open transaction
        self.has_unique = False
        self.names: set[str] = set()  # of indexes

    def teardown(self) -> None:
        if hasattr(self, "db"):
            self.db.close()

    @contextmanager
    def may_be_refused(self, after: dict[Any, Any]) -> Iterator[None]:
        """The call raises just when `after` has a value of `u` twice, or an _id that is taken."""
        taken = [values.order_key(item["u"]) for item in after.values() if "u" in item]
        if self.has_unique and len(taken) > len(set(taken)):
            with pytest.raises(DuplicateKeyError):
                yield
            if self.before is not None:  # as in SQL: the transaction has failed
                self.rollback()
        else:
            yield
            self.model = after

    @rule(identity=IDS, document=DOCUMENTS)
    def insert(self, identity: Any, document: dict[str, Any]) -> None:
        key, document = values.order_key(identity), {"_id": identity, **document}
        if key in self.model:
            with pytest.raises(DuplicateKeyError):
                self.found.insert_one(dict(document))
            if self.before is not None:
                self.rollback()
            return
        with self.may_be_refused({**self.model, key: document}):
            assert same(self.found.insert_one(dict(document)).inserted_id, identity)

    @rule(filter_=FILTERS, update=UPDATES)
    def update(self, filter_: Any, update: Any) -> None:
        test, change = compile_filter(filter_), compile_update(update)
        after = {key: change.apply(item) if test.matches(item) else item for key, item in self.model.items()}
        with self.may_be_refused(after):
            assert self.found.update_many(filter_, update).matched_count == sum(map(test.matches, self.model.values()))

    @rule(filter_=FILTERS)
    def delete(self, filter_: Any) -> None:
        test = compile_filter(filter_)
        after = {key: item for key, item in self.model.items() if not test.matches(item)}
        assert self.found.delete_many(filter_).deleted_count == len(self.model) - len(after)
        self.model = after

    @rule(filter_=FILTERS, path=PATHS, way=st.sampled_from([1, -1]), skip=st.integers(0, 2), limit=st.integers(0, 3))
    def find(self, filter_: Any, path: str, way: int, skip: int, limit: int) -> None:
        test = compile_filter(filter_)
        wanted = [item for item in self.model.values() if test.matches(item)]
        found = list(self.found.find(filter_))
        assert sorted(map(repr, found)) == sorted(map(repr, wanted))
        assert self.found.count_documents(filter_) == len(wanted)
        for name in self.names:  # few documents are read without an index, unless told
            with suppress(BadValue):  # a partial one that lacks some of them
                hinted = list(self.found.find(filter_).hint(name))
                assert sorted(map(repr, hinted)) == sorted(map(repr, wanted))
        order = partial(sorted, key=compile_sort_key({path: way}))
        stop = skip + limit if limit else None
        given = list(self.found.find(filter_).sort(path, way).skip(skip).limit(limit))
        assert len(given) == len(wanted[skip:stop])
        key = lambda item: values.order_key(item.get(path))
        if "." not in path and not any(isinstance(item.get(path), list | dict) for item in wanted):
            assert list(map(key, given)) == list(map(key, order(wanted)[skip:stop]))

    @rule(index=st.sampled_from(INDEXES))
    def index(self, index: tuple[list[tuple[str, int]], dict[str, Any]]) -> None:
        if self.before is None:
            keys, options = index
            taken = [values.order_key(item["u"]) for item in self.model.values() if "u" in item]
            if options.get("unique") and len(taken) > len(set(taken)):
                return
            self.names.add(self.found.create_index(keys, **options))
            self.has_unique |= bool(options.get("unique"))

    @precondition(lambda self: self.before is None)
    @rule()
    def begin(self) -> None:
        self.before = self.model
        self.db.sql("BEGIN")

    @precondition(lambda self: self.before is not None)
    @rule()
    def commit(self) -> None:
        self.before = None
        self.db.sql("COMMIT")

    @precondition(lambda self: self.before is not None)
    @rule()
    def rollback(self) -> None:
        assert self.before is not None
        self.model, self.before = self.before, None
        self.db.sql("ROLLBACK")

    @precondition(lambda self: self.before is None)
    @rule()
    def reopen(self) -> None:
        self.db.close()
        self.db = phantomdb.open("/db", file_system=self.files, durability="none")
        self.found = self.db.collection("found")

    @invariant()
    def agrees(self) -> None:
        if hasattr(self, "db"):
            assert sorted(map(repr, self.found.find())) == sorted(map(repr, self.model.values()))
            if self.before is None:
                self.db.verify()


@pytest.mark.slow
@pytest.mark.parametrize("is_plain", [True, False], ids=["plain", "rows"])
def test_collections_agree_with_a_dict(is_plain: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    if not is_plain:
        monkeypatch.setattr(FastCollection, "of", classmethod(lambda *_: None))
        monkeypatch.setattr("phantomdb.query.tables.layout.TableLayout.document_rows", lambda *_: None)
    run_state_machine_as_test(Collections, settings=settings(max_examples=12, stateful_step_count=25, deadline=None))
