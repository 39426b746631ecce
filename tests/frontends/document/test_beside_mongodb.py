"""Random filters, updates and pipelines give the answers of a real MongoDB. PHANTOMDB_SEEDS=100:900 tries others."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import pymongo
import pytest

from tests.support.documents.comparison import CALLS, Failure, are_same, calls, load, outcome
from tests.support.documents.programs import mongodb

pytestmark = pytest.mark.long
SEEDS = range(*map(int, os.environ.get("PHANTOMDB_SEEDS", "0:100").split(":")))


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with mongodb(tmp_path_factory.mktemp("mongodb")) as url, pymongo.MongoClient(url) as client:
        yield client


def test_random_calls_give_mongodbs_answers(client: Any, real: Any) -> None:
    different, failures = [], 0
    for seed in SEEDS:
        databases = load(client, seed), load(real, seed)
        for description, call in calls(seed):
            ours, theirs = (outcome(call, database) for database in databases)
            failures += isinstance(theirs, Failure)
            if not are_same(ours, theirs):
                different.append(f"seed {seed}: {description}\n  ours    {ours}\n  MongoDB {theirs}")
    assert not different, f"{len(different)} differ:\n" + "\n".join(different[:5])
    assert failures < len(SEEDS) * CALLS // 10, "most calls should have an answer"
