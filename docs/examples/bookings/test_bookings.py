"""The functions of bookings.py, called directly with the context of a member."""

from collections.abc import Iterator

import pytest
import rows
from bookings import Changes, Order, SlotTaken, app, book, change_booking, my_bookings

import phantomdb


@pytest.fixture(scope="session")
def phantomdb_seed() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", app=app) as db:
        yield db


def test_a_slot_is_booked_once(phantomdb_db: phantomdb.Database) -> None:
    with app.context(phantomdb_db, role="member", claims={"sub": "ada"}) as ada:
        assert book(ada, Order(slot=1, guests=2)) == rows.Booking(1, "ada", 2, "card", None)
    with app.context(phantomdb_db, role="member", claims={"sub": "bob"}) as bob:
        taken = book(bob, Order(slot=1, guests=2))
        assert isinstance(taken, SlotTaken) and taken.slot.seats == 4
        assert my_bookings(bob) == []


def test_a_change_keeps_what_it_leaves_out(phantomdb_db: phantomdb.Database) -> None:
    with app.context(phantomdb_db, role="member", claims={"sub": "ada"}) as ada:
        book(ada, Order(slot=1, guests=2))
        change_booking(ada, 1, Changes(note="by the window"))
        assert change_booking(ada, 1, Changes(method="cash")).note == "by the window"
        assert change_booking(ada, 1, Changes(note=None)) == rows.Booking(1, "ada", 2, "cash", None)
