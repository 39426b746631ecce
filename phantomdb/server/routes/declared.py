"""What a route declares about itself, so that no middleware has to judge a request by its URL or its method."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Literal, NamedTuple

from starlette.routing import compile_path

if TYPE_CHECKING:
    import re

    from starlette.types import Scope


class Traits(NamedTuple):
    """`node` answers in a cluster: the one that is asked, any that runs statements, the leader, the leader if there is
    one, or the holder of the lease that the path's `{token}` names. `effect` is the most that a request does:

        none         nothing that a second copy would not do alike
        reads        runs statements that only read, unless a view calls a function that writes
        changes      runs any statements, and so takes an idempotency key
        commits      ends a transaction, which has a receipt
        ends term    leaves no trace in the log
        unknown      anything else
    """

    node: Literal["asked", "any", "leader", "leader if any", "holder"] = "leader"
    effect: Literal["none", "reads", "changes", "commits", "ends term", "unknown"] = "unknown"
    reads_nearest: bool = False  # a follower may answer it from its own data
    needs_owner: bool = False  # no worker can answer it
    takes_file: bool = False  # its body has the limits of files
    admits_users: bool = False  # tokens, logins and anonymous callers may use it, not only keys
    token: str = ""  # not declared: the `{token}` in the path of one request

    def is_idempotent(self, *, in_transaction: bool) -> bool:
        """Whether a request may be sent again when the process that had it is lost, and with it any transaction."""
        return self.effect == "none" or (self.effect == "reads" and in_transaction)


OF_NODE, OF_OWNER = Traits("asked", "none"), Traits("asked", "none", needs_owner=True)
SAFE, UNKNOWN = Traits(effect="none"), Traits()


class Declarations:
    """The traits of routes, by method and path. A plug-in's route has those that HTTP gives its method."""

    def __init__(self, routes: Iterable[tuple[str, str, Traits]]) -> None:
        self._fixed: dict[tuple[str, str], Traits] = {}
        self._patterns: list[tuple[str, re.Pattern[str], Traits]] = []
        for method, path, traits in routes:
            for spelling in (path, f"{path}/"):
                if "{" in path:
                    self._patterns.append((method, compile_path(spelling)[0], traits))
                else:
                    self._fixed[method, spelling] = traits

    def of(self, scope: Scope) -> Traits:
        """For a scope whose path has no prefix of a database."""
        path, root, method = scope["path"], scope.get("root_path"), scope.get("method", "GET")
        if root and path.startswith(f"{root}/"):
            path = path[len(root) :]
        if method == "HEAD":
            method = "GET"
        if (fixed := self._fixed.get((method, path))) is not None:
            return fixed
        for other, pattern, traits in self._patterns:
            if other == method and (match := pattern.match(path)):
                return traits._replace(token=match["token"]) if "token" in pattern.groupindex else traits
        return SAFE if method == "GET" else UNKNOWN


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
