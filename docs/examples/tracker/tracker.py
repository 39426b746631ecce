"""An issue tracker. This file runs unchanged in a program, in a server and on the nodes of a cluster."""

from __future__ import annotations

import hashlib
import logging
from dataclasses import dataclass
from typing import Annotated

from graphql import GraphQLError
from starlette.requests import HTTPConnection

import phantomdb
from phantomdb import Change, Context, Identity, Row

app = phantomdb.App(migrations="migrations/")
log = logging.getLogger("tracker")

Issue = Annotated[Row, "issue"]


@app.authenticate
def identify(request: HTTPConnection, context: Context) -> Identity | None:
    token = request.cookies.get("session", "")
    login = context.row("SELECT name FROM login WHERE token_hash = ?", [hashlib.sha256(token.encode()).hexdigest()])
    return None if login is None else Identity("member", {"sub": login["name"]})


@dataclass
class Closing:
    issue_id: int
    reason: str = "fixed"


@dataclass
class Closed:
    issue: Issue
    still_open: int


@app.mutation(roles=["member"])
def close_issue(context: Context, closing: Closing) -> Closed:
    """Closes an issue of yours, and says why in a comment."""
    issue = context.row("SELECT * FROM issue WHERE id = ?", [closing.issue_id])
    if issue is None or issue["assignee"] != context.claims["sub"]:
        raise GraphQLError("This is not one of your issues.", extensions={"code": "not_yours"})
    if issue["state"] == "closed":
        raise GraphQLError("It is closed already.", extensions={"code": "closed"})
    with context.as_admin():  # members may change a state only in this way
        context.sql("UPDATE issue SET state = 'closed' WHERE id = ?", [issue["id"]])
    context.sql("INSERT INTO comment (issue_id, body) VALUES (?, ?)", [issue["id"], f"Closed: {closing.reason}"])
    context.after_commit(log.info, "issue %s is closed", issue["id"])
    left = context.sql("SELECT count(*) FROM issue WHERE assignee = ? AND state = 'open'", [issue["assignee"]])
    return Closed(issue, left.scalar())


@app.on_change("comment")
def tell_assignee(context: Context, change: Change) -> None:
    """Gives the issue's assignee a notice of a new comment. A change may come twice, which must do no harm."""
    if change.old is None and change.new is not None:
        context.sql(
            """INSERT INTO notice SELECT assignee, comment.id FROM comment JOIN issue ON issue.id = issue_id
            WHERE comment.id = ? AND assignee IS NOT NULL ON CONFLICT DO NOTHING""",
            [change.new["id"]],
        )
