"""Frontends of other packages: how they are found, and what they add to the server."""
from __future__ import annotations

from pathlib import Path

import pytest

from phantomdb.core.errors.statements import FeatureNotSupported
from phantomdb.core.frontends import frontend
from phantomdb.server.wires import wire_frontend
from tests.support.frontends import installed
from tests.support.server.served import served

COUNT = """
from starlette.responses import JSONResponse
from starlette.routing import Route

class CountFrontend:
    name = "count"

    def session(self, session):
        return lambda table: session.frontend("sql").execute(f"SELECT count(*) FROM {table}").scalar()

    def routes(self, service):
        async def count(request):
            table = request.path_params["table"]
            return JSONResponse(await service.run(request, lambda session: self.session(session)(table)))
        return [Route("/count/{table}", count)]
"""


def test_a_frontend_adds_its_routes(tmp_path: Path) -> None:
    with installed(tmp_path, {"counting": COUNT}, {"count": "counting:CountFrontend"}), served() as client:
        assert client.get("/count/item").json() == client.service.database.frontend("count")("item") == 3
        assert client.get("/count/none").json()["error"]["code"] == "undefined_table"
        with pytest.raises(FeatureNotSupported, match="has no protocol"):
            wire_frontend("count")
    with pytest.raises(FeatureNotSupported, match="no frontend"):
        frontend("count")
