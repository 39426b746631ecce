"""Which route a request has reached."""

from __future__ import annotations

from starlette.types import Scope


def route_of(scope: Scope) -> str:
    """The route's path as it is declared, so that no name or key of the data gets into logs and metrics."""
    route, endpoint = scope.get("route"), scope.get("endpoint")
    if route is None and endpoint is not None:  # Starlette before 1.7 names the endpoint only
        route = next(
            (
                one
                for one in scope["app"].routes
                if endpoint in (getattr(one, "endpoint", None), getattr(one, "app", None))
            ),
            None,
        )
    return getattr(route, "path", "") or "none"
