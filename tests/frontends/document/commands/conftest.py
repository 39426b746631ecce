"""The same calls by each way in. The long tests make them on a real MongoDB, too, so the expected answers are its."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pymongo
import pytest

import phantomdb
from tests.support.documents.programs import mongodb


@pytest.fixture(scope="package")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with mongodb(tmp_path_factory.mktemp("mongodb")) as url, pymongo.MongoClient(url) as client:
        yield client


@pytest.fixture(params=["open", "connect", "wire", pytest.param("mongodb", marks=pytest.mark.long)])
def documents(request: pytest.FixtureRequest, served: Any, client: Any) -> Iterator[Any]:
    """An empty database named main, with PyMongo's methods."""
    if request.param == "connect":
        with phantomdb.connect(served.url) as connection:
            yield connection.documents
    elif request.param == "mongodb":
        yield request.getfixturevalue("real").main
        request.getfixturevalue("real").drop_database("main")
    else:
        yield served.database.documents if request.param == "open" else client.main


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database
