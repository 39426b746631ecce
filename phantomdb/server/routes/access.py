"""GET /access: all that a role can reach, and what of that this server offers to users."""

from __future__ import annotations

import msgspec
from starlette.responses import Response

from phantomdb.query.roles import Role
from phantomdb.query.state.identity import require
from phantomdb.server.routes.declared import SAFE
from phantomdb.server.routes.operations import Call, HttpOperation, json_response
from phantomdb.server.users.report import AccessReport, access_report


class AccessQuery(msgspec.Struct, forbid_unknown_fields=True):
    """Without `role`: all of CREATE ROLE."""

    role: str | None = None


async def get(call: Call[None]) -> Response:
    service = call.service
    require(service.caller(call.request).role, Role.ADMIN, "review the rights of roles")
    return json_response(
        await service.run(call.request, lambda _: access_report(service.database, service.options, call.query.role))
    )


OPERATIONS = (
    HttpOperation("GET", "/access", get, "All that a role can reach", SAFE, query=AccessQuery, answer=AccessReport),
)
