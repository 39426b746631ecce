"""An issue tracker. This file runs unchanged in a program, in a server and on the nodes of a cluster."""

import hashlib
import logging
from dataclasses import dataclass
from pathlib import Path

import rows
from graphql import GraphQLError
from starlette.applications import Starlette
from starlette.requests import HTTPConnection, Request
from starlette.responses import Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

import phantomdb
from phantomdb import UNSET, AnySession, Change, Context, Identity, RouteSession, Unset

log = logging.getLogger("tracker")


def login_of(context: Context, token: str) -> rows.Login | None:
    digest = hashlib.sha256(token.encode()).hexdigest()
    return context.one_or_none(rows.Login, "SELECT * FROM login WHERE token_hash = ?", [digest])


async def log_in(request: Request) -> Response:
    """Puts a valid token into a cookie, which scripts cannot read."""
    token = (await request.body()).decode(errors="replace")
    if await RouteSession.admin(request).run(login_of, token) is None:
        return Response("This token is wrong.", 401)
    response = Response(status_code=204)
    response.set_cookie("session", token, httponly=True, samesite="strict")
    return response


page = StaticFiles(directory=Path(__file__).parent / "page", html=True)
routes = Starlette(routes=[Route("/login", log_in, methods=["POST"]), Mount("/tracker", page)])
app = phantomdb.App(migrations="migrations/", routes=routes)


@app.authenticate
def identify(request: HTTPConnection, context: Context) -> Identity | None:
    login = login_of(context, request.cookies.get("session", ""))
    return None if login is None else Identity("member", {"sub": login.name})


@app.query(roles=["member"])
def my_issues(context: Context) -> list[rows.Issue]:
    """The open issues of the caller. The page subscribes to them."""
    text = "SELECT * FROM issue WHERE assignee = ? AND state = 'open' ORDER BY id"
    return context.all(rows.Issue, text, [context.claims["sub"]])


def own_issue(context: Context, issue_id: int) -> rows.Issue:
    issue = context.one_or_none(rows.Issue, "SELECT * FROM issue WHERE id = ?", [issue_id])
    if issue is None or issue.assignee != context.claims["sub"]:
        raise GraphQLError("This is not one of your issues.", extensions={"code": "not_yours"})
    return issue


@app.mutation(roles=["member"])
def edit_issue(
    context: Context, issue_id: int, title: str | Unset = UNSET, assignee: str | Unset | None = UNSET
) -> rows.Issue:
    """Changes an issue of yours. With null as its assignee it is nobody's."""
    issue = own_issue(context, issue_id)
    values = issue.title if title is UNSET else title, issue.assignee if assignee is UNSET else assignee, issue.id
    with context.as_admin():  # members may change an issue only by these mutations
        return context.one(rows.Issue, "UPDATE issue SET title = ?, assignee = ? WHERE id = ? RETURNING *", values)


@dataclass
class Closing:
    issue_id: int
    reason: str = "fixed"


@dataclass
class Closed:
    issue: rows.Issue
    still_open: int


@dataclass
class AlreadyClosed:
    issue: rows.Issue


@app.mutation(roles=["member"])
def close_issue(context: Context, closing: Closing) -> Closed | AlreadyClosed:
    """Closes an issue of yours, and says why in a comment."""
    issue = own_issue(context, closing.issue_id)
    if issue.state == "closed":
        return AlreadyClosed(issue)
    with context.as_admin():
        context.sql("UPDATE issue SET state = 'closed' WHERE id = ?", [issue.id])
    context.sql("INSERT INTO comment (issue_id, body) VALUES (?, ?)", [issue.id, f"Closed: {closing.reason}"])
    return Closed(issue, len(my_issues(context)))


@app.on_change("comment")
def tell_assignee(context: Context, change: Change) -> None:
    """Gives the issue's assignee a notice of a new comment. A change may come twice, which must do no harm."""
    if change.old is None and change.new is not None:
        text = """INSERT INTO notice SELECT assignee, comment.id FROM comment JOIN issue ON issue.id = issue_id
            WHERE comment.id = ? AND assignee IS NOT NULL ON CONFLICT DO NOTHING RETURNING *"""
        for notice in context.all(rows.Notice, text, [change.new["id"]]):
            context.enqueue(mail_notice, person=notice.person, comment_id=notice.comment_id)


@app.job(concurrency=4)
def mail_notice(db: AnySession, person: str, comment_id: int) -> None:
    log.info("a mail to %s about comment %s", person, comment_id)  # here you would call your provider
    db.sql("UPDATE notice SET mailed_at = now() WHERE person = ? AND comment_id = ?", [person, comment_id])


@app.job(cron="0 3 * * *", timezone="Europe/Berlin")
def forget_old_notices(db: AnySession) -> None:
    db.sql("DELETE FROM notice WHERE mailed_at < now() - interval '90 days'")
