"""The options of a server; `phantomdb serve` has a flag for each."""

from __future__ import annotations

from dataclasses import dataclass

from phantomdb.core.support.declarations import Declared, flag, folder, number, text, texts

_DAY_S = 86_400.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerOptions(Declared):
    """The limits keep a slow, greedy or broken client from starving the others. One that is given holds for every
    protocol; for None, each protocol has its own default (admission/limits.py)."""

    keys_folder: str | None = folder(
        "the folder in which `phantomdb keys` has stored the API keys; by default the database's"
    )

    allow_origin: tuple[str, ...] = texts(
        "origins (https://app.example.org) whose pages may use the server from a browser, like its own pages"
    )

    trust_proxy: tuple[str, ...] = texts(
        "addresses of proxies whose headers X-Forwarded-For and X-Forwarded-Proto are believed"
    )

    jwt_keys: str | None = text("file or URL", "a JWK set with the keys that sign the tokens of users")
    jwt_audience: tuple[str, ...] = texts("audiences, of which the claim `aud` of a token must name one")
    jwt_issuer: tuple[str, ...] = texts("issuers, of which the claim `iss` of a token must be one")
    jwt_keys_stale_s: float = number(
        3600.0, 0.0, 366 * _DAY_S, "seconds", "how long the keys of a provider that does not answer stay in use"
    )
    jwt_role_claim: str | None = text("path", "the claim with a token's role, or list of roles; by default `role`")
    jwt_default_role: str | None = text("role", "the role of tokens that name none; by default the anonymous one")
    anonymous_role: str | None = text("role", "the role of HTTP requests without a key or a token")
    user_schema: tuple[str, ...] = texts("the schemas whose tables and functions users get; by default public")
    user_route: tuple[str, ...] = texts("the routes that users get: graphql, collections; by default graphql")
    user_requests_per_minute: int = number(12_000, 1, 1 << 30, "", "requests of one user, who may send them at once")
    user_seconds_per_minute: float = number(
        30.0, 0.01, _DAY_S, "seconds", "that the requests and subscriptions of one user may work in a minute"
    )
    user_memory_bytes: int = number(
        64 << 20, 4 << 20, 1 << 40, "bytes", "of memory that one request of a user may take"
    )
    user_timeout_s: float | None = number(
        None, 0.1, _DAY_S, "seconds", "for one request of a user, if that is to be less than request_timeout_s"
    )
    user_threads: int = number(4, 1, 1000, "", "requests of one user that run at a time; the others wait")
    user_subscriptions: int = number(100, 1, 1_000_000, "", "subscriptions of one user, and as many WebSockets")

    threads: int | None = number(None, 1, 1000, "", "statements that run at a time; by default 16 over HTTP")
    queue: int | None = number(
        None, 0, 100_000, "", "requests that wait for a thread, more are refused; by default 256 over HTTP"
    )
    request_timeout_s: float | None = number(
        None,
        0.1,
        _DAY_S,
        "seconds",
        "for an answer, or a page or piece of one, then the statement is stopped; by default 30 over HTTP",
    )
    request_memory_bytes: int | None = number(
        None, 4 << 20, 1 << 40, "bytes", "of memory that one request may take, also with a key; by default any"
    )
    connections_max: int | None = number(
        None, 1, 1_000_000, "", "HTTP connections, and as many of the other protocols; by default 5,000 over HTTP"
    )
    shutdown_timeout_s: int = number(30, 0, 86_400, "seconds", "for running requests to finish at shutdown")

    body_bytes_max: int | None = number(
        None, 1000, 1 << 30, "bytes", "of a request's body, or a message of any protocol; by default 16 MiB over HTTP"
    )
    body_timeout_s: float = number(30.0, 0.1, _DAY_S, "seconds", "for a request's body to arrive")
    file_bytes_max: int = number(4 << 30, 1000, 1 << 40, "bytes", "of a file that a writer loads into a table")
    file_timeout_s: float = number(3600.0, 0.1, _DAY_S, "seconds", "for sending it, and as long again for loading it")

    backup_to: str | None = text("folder or URL", "where scheduled backups go: a folder, or s3://BUCKET/FOLDER")
    backup_every_s: float = number(_DAY_S, 1.0, 366 * _DAY_S, "seconds", "between two base backups")
    backup_changes_s: float = number(10.0, 0.05, 3600.0, "seconds", "between two uploads of the latest commits")
    backup_keep_s: float = number(7 * _DAY_S, 0.0, 36_600 * _DAY_S, "seconds", "how far back a restore can go")

    page_rows_max: int = number(10_000, 1, 1_000_000, "", "rows or documents of a JSON answer")
    page_bytes_max: int = number(16 << 20, 1000, 1 << 30, "bytes", "of a JSON answer, roughly")
    page_lease_s: float = number(
        60.0, 0.1, _DAY_S, "seconds", "how long a result waits for the request for its next page"
    )
    results_max: int = number(
        64, 1, 10_000, "", "results read in pages at a time, and as many streams; each has a thread"
    )

    transactions_max: int | None = number(
        None, 0, 100_000, "", "transactions over several requests at a time; by default 200 over HTTP"
    )
    transaction_lease_s: float = number(
        60.0, 0.1, _DAY_S, "seconds", "how long a transaction waits for its next request, unless it sets its own lease"
    )
    transaction_lease_s_max: float = number(
        3600.0, 0.1, _DAY_S, "seconds", "the longest lease that a transaction may ask for"
    )

    slow_statement_s: float = number(1.0, 0.0, _DAY_S, "seconds", "a statement that takes so long is logged")
    traces: str | None = text("exporter", "where spans of OpenTelemetry go: otlp or console")
    warm_up: bool = flag(True, "whether `serve` loads all its code before it is ready, rather than at the first use")

    lease_reads: bool = flag(
        False, "whether a cluster's nodes trust their clocks to answer reads alone: faster, but wrong if one is paused"
    )
    election_timeout_s: float = number(
        0.6, 0.6, 60.0, "seconds", "how long nodes wait for a lost leader; raise it on slow or starved machines"
    )
    zone: str | None = text("name", "a node's rack or site; the replicas of sharded tables are kept in different zones")

    graphql_depth: int = number(15, 1, 1000, "", "depth of nested fields in a GraphQL request")
    graphql_fields: int = number(1000, 1, 100_000, "", "fields of a request")
    graphql_cost: int = number(2_000_000, 1, 1 << 40, "", "values that its response may have")
    graphql_page_rows: int = number(1000, 1, 1_000_000, "", "rows of one list in it")
    graphql_written_rows: int = number(10_000, 1, 1_000_000, "", "rows that it may pass to mutations")
    graphql_introspection: bool = flag(True, "whether clients may ask for the schema, as GraphiQL does")
    graphql_operations: str | None = text(
        "path", "a file or folder with the only GraphQL operations that are run, except for an admin's key"
    )
