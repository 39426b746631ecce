"""LangGraph: the day leaves tasks in the store. Two workers run a graph for each, up to a question that the day
answers."""

import operator
from typing import Annotated, TypedDict

from common import NAMES, URL, WORD, serve, until
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.graph import START, StateGraph
from langgraph.store.postgres import PostgresStore
from langgraph.types import Command, interrupt

TASKS = 10  # of each worker


class State(TypedDict):
    said: Annotated[list, operator.add]


def graph_of(store, saver):
    def remember(state):
        facts = store.get(("shared",), "facts", refresh_ttl=True)  # all workers renew the same row
        store.put(("shared",), "last", {"said": state["said"]})
        return {"said": [facts.value["greeting"]]}

    def ask(_state):
        return {"said": [interrupt("go on?")]}

    builder = StateGraph(State).add_sequence([remember, ask]).add_edge(START, "remember")
    return builder.compile(checkpointer=saver, store=store)


def thread(key):
    return {"configurable": {"thread_id": key}}


def migrate(store, saver):
    store.setup()
    saver.setup()


def work(store, saver):
    graph = graph_of(store, saver)

    def step():
        for task in store.search(("tasks", NAMES[0]), filter={"state": "new"}, limit=3):
            graph.invoke({"said": [task.key]}, thread(task.key))
            store.put(task.namespace, task.key, {**task.value, "state": "asked"})

    serve(step)


def day(store, saver):
    store.put(("shared",), "facts", {"greeting": "hello"})
    keys = [f"{name}{number}" for name in "ab" for number in range(TASKS)]
    for key in keys:
        store.put(("tasks", key[0]), key, {"state": "new", "number": int(key[1:])})
    until(lambda: len(store.search(("tasks",), filter={"state": "asked"}, limit=100)) == len(keys))
    graph = graph_of(store, saver)
    for key in keys:
        assert graph.invoke(Command(resume="yes"), thread(key)) == {"said": [key, "hello", "yes"]}
    assert [snapshot.next for snapshot in graph.get_state_history(thread("a0"))] == [
        (),
        ("ask",),
        ("remember",),
        (START,),
    ]
    saver.delete_thread("a0")
    assert saver.get(thread("a0")) is None

    assert {item.key for item in store.search(("tasks", "b"), filter={"number": {"$gte": 8}})} == {"b8", "b9"}
    assert store.list_namespaces(prefix=("tasks",)) == [("tasks", "a"), ("tasks", "b")]
    assert store.list_namespaces(max_depth=1) == [("memories",), ("shared",), ("tasks",)]
    store.delete(("tasks", "a"), "a0")
    assert store.get(("tasks", "a"), "a0") is None
    store.put(("notes",), "brief", {}, ttl=0.001)
    until(store.sweep_ttl)
    assert store.get(("notes",), "brief") is None and store.get(("shared",), "facts") is not None


with (
    PostgresStore.from_conn_string(URL, ttl={"default_ttl": 60, "refresh_on_read": True}) as the_store,
    PostgresSaver.from_conn_string(URL) as the_saver,
):
    {"migrate": migrate, "work": work, "day": day}[WORD](the_store, the_saver)
