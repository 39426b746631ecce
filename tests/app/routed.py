"""The App of test_routes.py, which servers import too."""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated, Any

import anyio.from_thread
from fastapi import BackgroundTasks, Depends, FastAPI, Request, WebSocket
from starlette.requests import HTTPConnection

from phantomdb import App, Context, Identity, RouteSession

SCHEMA = """
CREATE TABLE note (owner text, id integer, PRIMARY KEY (owner, id)) PARTITION BY HASH (owner);
INSERT INTO note VALUES ('ada', 1), ('bob', 2);
CREATE ROLE member; CREATE ROLE visitor; GRANT SELECT, INSERT ON note TO member;
ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub')"""
Caller = Annotated[RouteSession, Depends()]
events: list[str] = []


@asynccontextmanager
async def lifespan(_api: FastAPI) -> AsyncIterator[dict[str, int]]:
    if "FAIL_AT_START" in os.environ:
        raise KeyError("no such provider")
    events.append("start")
    yield {"process": os.getpid()}
    events.append("end")


api = FastAPI(lifespan=lifespan)
app = App(routes=api)


@app.authenticate
def identify(request: HTTPConnection) -> Identity | None:
    return Identity("member", {"sub": name}) if (name := request.cookies.get("name")) else None


@app.query(roles=["member"])
def summary(context: Context) -> list[int]:
    """Of rows, documents and keys."""
    count = context.sql("SELECT count(*) FROM note").scalar()
    with context.as_admin():
        return [count, context["item"].count_documents({}), len(context.kv.get(b"key") or b"")]


def add(context: Context, *ids: int) -> int:
    for id_ in ids:
        context.sql("INSERT INTO note VALUES (?, ?)", [context.claims.get("sub", "hook"), id_])
    return context.sql("SELECT count(*) FROM note").scalar()


@api.get("/who")
async def who(db: Caller) -> list[Any]:
    return [db.role, db.claims.get("sub"), (await db.sql("SELECT current_user")).scalar()]


@api.post("/notes")
def add_notes(ids: list[int], db: Caller) -> int:
    return anyio.from_thread.run(db.run, add, *ids)


@api.post("/hook")
async def hook(request: Request) -> int:
    return await RouteSession.admin(request).run(add, len(await request.body()))


@api.post("/later")
async def later(tasks: BackgroundTasks, db: Caller) -> None:
    tasks.add_task(db.run, add, 99)


@api.get("/echo")
async def echo(request: Request) -> dict[str, Any]:
    return {"state": request.scope["state"], "headers": sorted(request.headers)}


@api.get("/slow")
async def slow() -> None:
    await asyncio.Event().wait()


@api.websocket("/socket")
async def counting(socket: WebSocket, db: Caller) -> None:
    await socket.accept()
    async for text in socket.iter_text():
        await socket.send_json(await db.run(add, int(text)))


@api.api_route("/{rest:path}", methods=["GET", "POST", "DELETE"])
async def all_else(rest: str) -> str:
    return f"the App's {rest}"
