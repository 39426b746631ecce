"""A history through an App over HTTP: clients append to one journal, so that each answer names its place in the serial
order. The journal that is left then tells whether the history was strictly serializable, and took effect once."""

from __future__ import annotations

import itertools
import json
import threading
import time
from collections.abc import Callable, Sequence
from functools import partial
from random import Random
from typing import Any, NamedTuple

import httpx

import phantomdb
from tests.support.waiting import PATIENCE_S, until

SCHEMA = """CREATE TABLE head (id integer PRIMARY KEY, place integer, token text); INSERT INTO head VALUES (1, 0, '');
CREATE TABLE journal (place integer PRIMARY KEY, token text)"""
APPEND = "mutation ($token: String!) { last: append(token: $token) }"
LOOKS = "mutation { last: look }", "{ last: glance }"
app = phantomdb.App()


def _last(context: phantomdb.Context) -> str:
    return "{}:{}".format(*context.sql("SELECT place, token FROM head WHERE id = 1").fetchone())


@app.mutation
def append(context: phantomdb.Context, token: str) -> str:
    place = context.sql("SELECT place FROM head WHERE id = 1").scalar() + 1
    context.sql("INSERT INTO journal VALUES (?, ?)", [place, token])
    context.sql("UPDATE head SET place = ?, token = ? WHERE id = 1", [place, token])
    return _last(context)


@app.mutation
def look(context: phantomdb.Context) -> str:
    return _last(context)


@app.query
def glance(context: phantomdb.Context) -> str:
    return _last(context)


class Answered(NamedTuple):
    began_s: float
    ended_s: float
    place: int
    token: str
    has_written: bool


class Clients:
    """Half of those of HTTP send idempotency keys, and repeat a request until it is answered. `urls` gives the present
    ones. With `nodes`, further clients use connect(), which repeats by itself."""

    def __init__(self, urls: Callable[[], Sequence[str]], nodes: str = "") -> None:
        self._urls, self._nodes, self._is_over = urls, nodes, threading.Event()
        self.answered: list[Answered] = []
        self.refused: set[str] = set()  # the tokens of requests whose error says that they have had no effect
        self.codes: set[str] = set()
        self._threads = [threading.Thread(target=self._run, args=(number,)) for number in range(12 if nodes else 8)]

    def __enter__(self) -> Clients:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()
        for thread in self._threads:
            thread.join()

    def go_on(self, answers: int = 60) -> None:
        count = len(self.answered)
        until(lambda: sum(one.has_written for one in self.answered[count:]) >= answers)

    def _post(self, client: httpx.Client, random: Random, has_key: bool, text: str, token: str) -> Any:
        body, headers = {"query": text, "variables": {"token": token}}, {"Idempotency-Key": token} if has_key else {}
        try:
            return client.post(f"{random.choice(self._urls())}/graphql", json=body, headers=headers).json()
        except httpx.TransportError:
            return {"error": {"code": "commit_unknown"}}

    @staticmethod
    def _call(db: Any, text: str, token: str) -> Any:
        try:
            return json.loads(db.graphql(text, {"token": token}).json)
        except phantomdb.errors.PhantomError:
            return {"error": {"code": "commit_unknown"}}

    def _run(self, number: int) -> None:
        random, has_key, is_http = Random(number), number in (1, 3, 5, 7), number < 8
        with httpx.Client(timeout=PATIENCE_S, verify=False) if is_http else phantomdb.connect(self._nodes) as client:
            ask = partial(self._post, client, random, has_key) if is_http else partial(self._call, client)
            for token in (f"{number}.{serial}" for serial in itertools.count()):
                text, began_s = random.choice([APPEND, APPEND, *LOOKS]), time.monotonic()
                while not self._is_over.is_set():
                    answer = ask(text, token)
                    if answer.get("data"):
                        place, _, last = answer["data"]["last"].partition(":")
                        self.answered.append(Answered(began_s, time.monotonic(), int(place), last, text == APPEND))
                        break
                    self.codes.add(code := (answer.get("error") or answer["errors"][0]["extensions"])["code"])
                    self._is_over.wait(0.02)
                    if not has_key:
                        self.refused.update([token] * (code != "commit_unknown"))
                        break
                else:
                    return

    def check(self, rows: Sequence[Sequence[object]]) -> None:
        """`rows`: of the journal, in order."""
        tokens = ["", *(token for _, token in rows)]
        assert [place for place, _ in rows] == list(range(1, len(tokens)))
        assert len(set(tokens)) == len(tokens), "a request has taken effect twice"
        assert self.refused.isdisjoint(tokens), "a refused request has taken effect"
        for one in self.answered:
            assert one.place < len(tokens) and tokens[one.place] == one.token, f"{one} has shown a lost commit"
        ended, reached = sorted(self.answered, key=lambda one: -one.ended_s), 0
        for one in sorted(self.answered):
            while ended and ended[-1].ended_s < one.began_s:
                reached = max(reached, ended.pop().place)
            assert one.place >= reached + one.has_written, f"{one} has missed an earlier commit"
