"""A Context outside a request, with which a test or a script calls the functions of an App directly."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING

from phantomdb.embedded.context import Context
from phantomdb.embedded.session_transactions import SessionTransaction

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.query.roles import AnyRole


@contextmanager
def context_in(database: Database, role: AnyRole, claims: Mapping[str, object] | None) -> Iterator[Context]:
    """A transaction as a mutation has it: a statement that fails leaves it open, and no statement can end it."""
    with database.session(role=role, claims=claims) as session:
        session.begin(is_optimistic=True)
        with SessionTransaction(session, is_run=True) as transaction:
            context = Context(session)
            context._guards, context._unread = transaction._guards, transaction._unread  # which its commit checks
            try:
                yield context
            finally:
                context._is_open = False
