"""Wherever Ctrl-C hits a statement, the session and the database stay usable, and the statement is whole or undone."""

from __future__ import annotations

import sys
from collections.abc import Callable
from itertools import count
from types import FrameType

import pytest

import phantomdb
from phantomdb.query import context

pytestmark = pytest.mark.own_store("interrupts the store's own code")

SETUP = """
CREATE TABLE account (id int PRIMARY KEY, balance int); INSERT INTO account VALUES (1, 0), (2, 0), (3, 0);
CREATE ROLE clerk; GRANT ALL ON account TO clerk;
CREATE FUNCTION transfer() RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET app.place = 'inside' AS $$ BEGIN
    PERFORM pg_advisory_xact_lock(1);
    UPDATE account SET balance = balance + 1 WHERE id = 1; UPDATE account SET balance = balance - 1 WHERE id = 2;
END $$;
GRANT EXECUTE ON FUNCTION transfer TO clerk
"""
STATE = "SELECT current_user, current_setting('app.place'), sum(balance) FROM account WHERE id < 3"


def is_interrupted(work: Callable[[], object], step: int) -> bool:
    """Raises KeyboardInterrupt at one of the places where Python looks for signals: as a function begins, or after a
    built-in one. False: the work has fewer steps.

    The return of `__enter__` is left out. Only Python 3.14 looks there, by a fault that no `with` survives:
    https://github.com/python/cpython/issues/148874"""
    steps, is_raised = count(), False

    def interrupt(frame: FrameType, event: str, called: object) -> None:
        nonlocal is_raised
        is_ours = frame.f_globals["__name__"].startswith("phantomdb.") and frame.f_code.co_name != "__del__"
        is_place = event == "call" or (event == "c_return" and getattr(called, "__name__", "") != "__enter__")
        if is_ours and is_place and next(steps) == step:
            is_raised = True
            raise KeyboardInterrupt

    try:
        sys.setprofile(interrupt)
        work()
        sys.setprofile(None)  # an interrupt that was put off comes here at the latest
    except KeyboardInterrupt:
        return True
    assert not is_raised, "the interrupt is lost"
    return False


@pytest.mark.parametrize("isolation", ["serializable", "read committed"])
@pytest.mark.parametrize(
    "text",
    [
        "UPDATE account SET balance = 0 WHERE id = 3",
        "UPDATE account SET balance = balance + 1 WHERE id = 1; UPDATE account SET balance = balance - 1 WHERE id = 2",
        pytest.param("SELECT transfer(), transfer()", marks=pytest.mark.slow),
    ],
)
def test_an_interrupt_at_each_step_leaves_no_rights_locks_or_transaction(text: str, isolation: str) -> None:
    with phantomdb.open(":memory:") as db, db.session() as session:
        db.sql(f"{SETUP}; SET lock_timeout = 100")
        session.sql(f"SET app.place = 'outside'; SET default_transaction_isolation = '{isolation}'; SET ROLE clerk")
        for _ in range(3):
            session.sql(text)
        step = 0
        while is_interrupted(lambda: session.sql(text), step):
            assert not session.in_transaction and context.running() is None, step
            assert session.sql(STATE).fetchall() == [("clerk", "outside", 0)], step
            session.sql("UPDATE account SET balance = ? WHERE id = 3", [step])
            assert db.sql("SELECT balance FROM account WHERE id = 3").scalar() == step
            db.sql("SELECT transfer()")
            session.sql(text)
            step += 1
        assert step > 10
