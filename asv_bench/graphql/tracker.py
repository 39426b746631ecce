"""Twenty requests of an issue tracker with row security: processor time beside PostGraphile on PostgreSQL.

    python -m asv_bench.graphql.tracker [--issues 100000] [--runs 5] [--requests 20]

Both have the same tables, indexes and policies, and get a user's token. PostGraphile has the plug-ins for filters,
many-to-many and aggregates, and functions for what it cannot generate. A figure is the median over the runs of what the
server's processes took for one request, after a run that warms up. Neither waits for the disk.
"""

from __future__ import annotations

import base64
import json
import os
import statistics
import tempfile
from contextlib import ExitStack
from pathlib import Path

import httpx

import phantomdb
from asv_bench.graphql.over_http import postgraphile, psql
from asv_bench.graphql.policies import SECRET, token
from asv_bench.support.clocks import children_of, processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import postgres
from asv_bench.support.servers import next_url, running, serve_command

PLUGINS = (
    "postgraphile-plugin-connection-filter@2",
    "@graphile-contrib/pg-many-to-many@1",
    "@graphile/pg-aggregates@0.1",
)
SETUP = """
CREATE EXTENSION pg_trgm;
CREATE TABLE project (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE person (id integer PRIMARY KEY, name text NOT NULL);
CREATE TABLE label (id serial PRIMARY KEY, name text NOT NULL UNIQUE);
CREATE TABLE issue (id serial PRIMARY KEY, project_id integer NOT NULL REFERENCES project, title text NOT NULL,
    author_id integer NOT NULL REFERENCES person, state text NOT NULL DEFAULT 'open', points integer,
    created_at timestamptz NOT NULL DEFAULT now(), extra jsonb, tags text[], hidden_from text);
CREATE TABLE issue_label (issue_id integer REFERENCES issue, label_id integer REFERENCES label,
    PRIMARY KEY (issue_id, label_id));
COMMENT ON CONSTRAINT issue_label_label_id_fkey ON issue_label IS '@manyName label';
COMMENT ON CONSTRAINT issue_label_issue_id_fkey ON issue_label IS '@manyName issue';
CREATE TABLE remark (id serial PRIMARY KEY, issue_id integer NOT NULL REFERENCES issue, body text NOT NULL,
    author_id integer NOT NULL REFERENCES person);
INSERT INTO project SELECT i, 'project ' || i FROM generate_series(0, 49) i;
INSERT INTO person SELECT i, 'person ' || i FROM generate_series(0, 498) i;
INSERT INTO label (name) SELECT 'label ' || i FROM generate_series(1, 97) i;
INSERT INTO issue (project_id, title, author_id, state, points, created_at, extra)
    SELECT i % 50, md5(i::text), i % 499, (ARRAY['open', 'done', 'late'])[i % 3 + 1], i % 13,
        timestamptz '2024-01-01 00:00+00' + i * interval '5 minutes', '{{"a": 1}}' FROM generate_series(1, {issues}) i;
INSERT INTO issue_label SELECT id, (id + k * 31) % 97 + 1 FROM issue, generate_series(0, 1) k;
INSERT INTO remark (issue_id, body, author_id)
    SELECT i / 5 + 1, md5(i::text), i % 499 FROM generate_series(1, {issues}) i;
CREATE INDEX ON issue (project_id, created_at);
CREATE INDEX ON issue (author_id);
CREATE INDEX ON issue USING gin (title gin_trgm_ops);
CREATE INDEX ON issue_label (label_id, issue_id);
CREATE INDEX ON remark (issue_id);
CREATE FUNCTION issue_is_big(i issue) RETURNS boolean STABLE LANGUAGE sql AS 'SELECT i.points > 10';
{functions}
CREATE ROLE member;
GRANT ALL ON ALL TABLES IN SCHEMA public TO member;
GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO member;
GRANT EXECUTE ON FUNCTION issue_is_big TO member;
ALTER TABLE issue ENABLE ROW LEVEL SECURITY;
CREATE POLICY shown ON issue USING (hidden_from IS DISTINCT FROM {claim});
ANALYZE;
"""
PEER_FUNCTIONS = """
CREATE FUNCTION latest(p integer) RETURNS SETOF issue STABLE LANGUAGE sql
    AS 'SELECT DISTINCT ON (state) * FROM issue WHERE project_id = p ORDER BY state, created_at DESC';
CREATE FUNCTION mark(p integer) RETURNS integer LANGUAGE sql
    AS 'WITH c AS (UPDATE issue SET points = points + 1 WHERE project_id = p RETURNING 1) SELECT count(*) FROM c';
CREATE FUNCTION see(n integer) RETURNS issue LANGUAGE sql
    AS $$UPDATE issue SET extra = extra || '{"seen": true}', tags = tags || '{a}' WHERE id = n RETURNING *$$;
CREATE FUNCTION relabel(n integer, wanted text) RETURNS issue LANGUAGE sql
    AS 'DELETE FROM issue_label WHERE issue_id = n;
    INSERT INTO issue_label SELECT n, id FROM label WHERE name = wanted; SELECT * FROM issue WHERE id = n';
CREATE FUNCTION report(wanted text) RETURNS issue LANGUAGE sql AS $$
    INSERT INTO label (name) VALUES (wanted) ON CONFLICT DO NOTHING;
    WITH i AS (INSERT INTO issue (project_id, title, author_id) VALUES (49, 'new', 1) RETURNING *),
        l AS (INSERT INTO issue_label SELECT i.id, label.id FROM i, label WHERE name = wanted) SELECT * FROM i$$;
"""
_LABELS = "labelsByIssueLabelIssueIdAndLabelId { nodes { name } }"
_RECENT = "orderBy: {createdAt: DESC}, limit: 50", "orderBy: CREATED_AT_DESC, first: 50"
# (ours, the peer's). $n is a small number that changes with each request.
REQUESTS = {
    "one issue": ("issueById(id: $n) { id title state }", "issueById(id: $n) { id title state }"),
    "its page": (
        "issueById(id: $n) { title author { name } remark { body author { name } } }",
        (
            "issueById(id: $n) { title personByAuthorId { name } "
            "remarksByIssueId { nodes { body personByAuthorId { name } } } }"
        ),
    ),
    "a list": (
        f"issue(where: {{projectId: {{eq: $n}}}}, {_RECENT[0]}) {{ id title author {{ name }} }}",
        f"allIssues(condition: {{projectId: $n}}, {_RECENT[1]}) {{ nodes {{ id title personByAuthorId {{ name }} }} }}",
    ),
    "a page with its total": (
        "issueConnection(where: {authorId: {eq: $n}}, first: 20) { totalCount nodes { id } pageInfo { endCursor } }",
        "allIssues(condition: {authorId: $n}, first: 20) { totalCount nodes { id } pageInfo { endCursor } }",
    ),
    "counts in a list": (
        "issue(where: {id: {gt: $n}}, limit: 50) { id remarkAggregate { count } }",
        "allIssues(filter: {id: {greaterThan: $n}}, first: 50) { nodes { id remarksByIssueId { totalCount } } }",
    ),
    "a list with labels": (
        f"issue(where: {{projectId: {{eq: $n}}}}, {_RECENT[0]}) {{ id label {{ name }} }}",
        f"allIssues(condition: {{projectId: $n}}, {_RECENT[1]}) {{ nodes {{ id {_LABELS} }} }}",
    ),
    "issues of a label": (
        "labelById(id: $n) { issue(limit: 20) { id title } }",
        "labelById(id: $n) { issuesByIssueLabelLabelIdAndIssueId(first: 20) { nodes { id title } } }",
    ),
    "filter by label": (
        "issue(where: {authorId: {eq: $n}, label: {id: {eq: 5}}}) { id }",
        (
            "allIssues(filter: {authorId: {equalTo: $n}, issueLabelsByIssueId: {some: {labelId: {equalTo: 5}}}}) "
            "{ nodes { id } }"
        ),
    ),
    "part of a title": (
        'issue(where: {title: {contains: "abcd"}, id: {gt: $n}}, limit: 20) { id title }',
        'allIssues(filter: {title: {includes: "abcd"}, id: {greaterThan: $n}}, first: 20) { nodes { id title } }',
    ),
    "computed filter": (
        "issue(where: {authorId: {eq: $n}, isBig: {eq: true}}) { id }",
        "allIssues(filter: {authorId: {equalTo: $n}, isBig: {equalTo: true}}) { nodes { id } }",
    ),
    "latest of each state": (
        "issue(where: {projectId: {eq: $n}}, distinctOn: STATE, orderBy: {createdAt: DESC}) { id }",
        "latest(p: $n) { nodes { id } }",
    ),
    "groups by state": (
        "issueGroups(where: {projectId: {eq: $n}}) { key { state } sum { points } }",
        "allIssues(condition: {projectId: $n}) { groupedAggregates(groupBy: STATE) { keys sum { points } } }",
    ),
    "groups by day": (
        "issueGroups(where: {authorId: {eq: $n}}) { key { createdAt(by: DAY) } sum { points } }",
        (
            "allIssues(condition: {authorId: $n}) "
            "{ groupedAggregates(groupBy: CREATED_AT_TRUNCATED_TO_DAY) { keys sum { points } } }"
        ),
    ),
    "groups by project": (
        "issueGroups(where: {authorId: {eq: $n}}) { key { project { id name } } sum { points } }",
        (
            "allIssues(condition: {authorId: $n}) { groupedAggregates(groupBy: PROJECT_ID) { keys sum { points } } } "
            "allProjects { nodes { id name } }"
        ),
    ),
    "insert a remark": (
        'insertRemark(rows: {issueId: 99, authorId: $n, body: "x"}) { id }',
        'createRemark(input: {remark: {issueId: 99, authorId: $n, body: "x"}}) { remark { id } }',
    ),
    "update an issue": (
        "updateIssueById(id: $n, set: {points: $n}) { points }",
        "updateIssueById(input: {id: $n, issuePatch: {points: $n}}) { issue { points } }",
    ),
    "merge and append": (
        'updateIssueById(id: $n, merge: {extra: {seen: true}}, append: {tags: ["a"]}) { extra }',
        "see(input: {n: $n}) { issue { extra } }",
    ),
    "replace labels": (
        'updateIssueById(id: $n, set: {label: {disconnect: {}, connect: {name: {eq: "label 3"}}}}) { label { name } }',
        f'relabel(input: {{n: $n, wanted: "label 3"}}) {{ issue {{ {_LABELS} }} }}',
    ),
    "insert with an upsert": (
        (
            'insertIssue(rows: {projectId: 49, title: "new", authorId: 1, '
            'label: {insert: {name: "bug", _upsertBy: NAME}}}) { id }'
        ),
        'report(input: {wanted: "bug"}) { issue { id } }',
    ),
    "update a project's issues": (
        "updateIssueMany(where: {projectId: {eq: $n}}, inc: {points: 1}) { count }",
        "mark(input: {p: $n}) { integer }",
    ),
}


def ours(stack: ExitStack, folder: Path, issues: int) -> tuple[str, list[int]]:
    """The URL and the processes."""
    claim = "current_setting('request.jwt.claims', true)::jsonb ->> 'sub'"
    with phantomdb.open(folder / "db", durability="none") as db:
        for statement in SETUP.format(issues=issues, functions="", claim=claim).split(";\n"):
            db.sql(statement)
    (folder / "jwk").write_text(json.dumps({"kty": "oct", "k": base64.urlsafe_b64encode(SECRET.encode()).decode()}))
    options = f"--jwt-keys={folder / 'jwk'}", "--jwt-audience=postgraphile", "--user-requests-per-minute=1000000"
    process = stack.enter_context(running(serve_command(folder / "db", "--durability=none", *options)))
    return next_url(process) + "/graphql", [process.pid]


def peer(stack: ExitStack, folder: Path, issues: int) -> tuple[str, list[int]]:
    """The URL and the processes."""
    before = set(children_of(os.getpid()))
    url = postgres(stack, folder / "postgres", False, ["shared_buffers=256MB"]).target
    psql(url, SETUP.format(issues=issues, functions=PEER_FUNCTIONS, claim="current_setting('jwt.claims.sub', true)"))
    psql(url, "VACUUM")
    (folder / ".postgraphilerc.js").write_text(
        "module.exports = {options: {graphileBuildOptions: {connectionFilterRelations: true}}}"
    )
    names = ",".join(plugin.rpartition("@")[0] for plugin in PLUGINS)
    options = "--append-plugins", names, "--jwt-secret", SECRET, "--dynamic-json"
    return postgraphile(stack, folder, url, *options, plugins=PLUGINS), list(set(children_of(os.getpid())) - before)


def used_ms(client: httpx.Client, side: tuple[str, list[int]], text: str, count: int) -> float:
    url, processes = side
    began_s = sum(map(processor_s, processes))
    for number in range(count):
        answer = client.post(url, json={"query": text, "variables": {"n": number % 40 + 1}}).json()
        assert "errors" not in answer, (text, answer)
    return (sum(map(processor_s, processes)) - began_s) * 1000 / count


def main() -> None:
    parser = Parser(__doc__, tiny="--issues 500 --runs 1 --requests 1")
    parser.add_argument("--issues", type=int, default=100_000)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--requests", type=int, default=20, help="of each kind in a run")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        sides = [start(stack, Path(name), options.issues) for start in (ours, peer)]
        client = stack.enter_context(httpx.Client(headers={"Authorization": f"Bearer {token(1)}"}, timeout=120))
        print("| request | PhantomDB | PostGraphile | ratio |\n|---|---|---|---|")
        ratios = []
        for kind, fields in REQUESTS.items():
            verb = "mutation" if fields[0].startswith(("insert", "update")) else "query"
            texts = [f"{verb} {'($n: Int!)' * ('$n' in field)} {{ {field} }}" for field in fields]
            runs = [
                [used_ms(client, side, text, options.requests) for side, text in zip(sides, texts, strict=True)]
                for _ in range(options.runs + 1)
            ]
            own_ms, peer_ms = map(statistics.median, zip(*runs[1:], strict=True))
            ratios.append(own_ms / peer_ms)
            print(f"| {kind} | {own_ms:.2f} ms | {peer_ms:.2f} ms | {ratios[-1]:.2f} |", flush=True)
        print(f"| median; worst | | | {statistics.median(ratios):.2f}; {max(ratios):.2f} |")


if __name__ == "__main__":
    main()
