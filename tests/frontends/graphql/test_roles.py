"""Each role has its own schema, and GraphQL obeys grants and policies."""

from __future__ import annotations

import random
from collections.abc import Iterator

import pytest
from graphql import get_introspection_query, print_schema, validate_schema

import phantomdb
from tests.support.graphql import Example, data_of, examples, graphql_database

pytestmark = pytest.mark.variants("sharded")

SETUP = """
CREATE ROLE member; CREATE ROLE nobody;
CREATE FUNCTION me() RETURNS text LANGUAGE sql STABLE
    AS $$ SELECT current_setting('request.jwt.claims', true)::jsonb ->> 'sub' $$;
CREATE TABLE person (id text PRIMARY KEY, name text, secret text UNIQUE);
CREATE TABLE note (id integer PRIMARY KEY, owner_id text NOT NULL DEFAULT me() REFERENCES person, title text,
                   likes integer DEFAULT 0, rating integer);
CREATE TABLE share (note_id integer REFERENCES note ON DELETE CASCADE, person_id text REFERENCES person,
                    PRIMARY KEY (note_id, person_id));
CREATE TABLE remark (id integer PRIMARY KEY, note_id integer NOT NULL REFERENCES note ON DELETE CASCADE, body text);
CREATE TABLE message (id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body text);
CREATE TABLE report (id integer PRIMARY KEY, is_public boolean);
CREATE TABLE vote (voter text PRIMARY KEY, choice text);
CREATE TABLE payroll (id integer PRIMARY KEY, person_id text REFERENCES person);
CREATE VIEW all_titles AS SELECT id, title FROM note;
CREATE VIEW my_titles WITH (security_invoker) AS SELECT id, owner_id, title FROM note;
CREATE COLLECTION draft;
CREATE FUNCTION titled(word text) RETURNS SETOF note LANGUAGE sql STABLE AS 'SELECT * FROM note WHERE title = word';
CREATE FUNCTION note_count() RETURNS integer LANGUAGE sql STABLE SECURITY DEFINER AS 'SELECT count(*)::int FROM note';
CREATE FUNCTION person_label(p person) RETURNS text LANGUAGE sql STABLE AS 'SELECT concat(p.name, p.secret)';
CREATE FUNCTION paid() RETURNS SETOF payroll LANGUAGE sql STABLE SECURITY DEFINER AS 'SELECT * FROM payroll';
CREATE FUNCTION peek() RETURNS text LANGUAGE sql STABLE AS 'SELECT max(secret) FROM person';
CREATE FUNCTION viewed() RETURNS SETOF my_titles LANGUAGE sql STABLE AS 'SELECT * FROM my_titles ORDER BY id';
CREATE FUNCTION wipe() RETURNS void LANGUAGE sql AS 'DELETE FROM note';
GRANT EXECUTE ON FUNCTION me, titled, note_count, person_label, paid, peek, viewed TO member;
GRANT SELECT (id, name) ON person TO member;
GRANT SELECT, INSERT (id, owner_id, title), UPDATE (title, likes), DELETE ON note TO member;
GRANT SELECT ON share, all_titles, my_titles TO member;
GRANT SELECT, INSERT, UPDATE ON remark, report, draft TO member;
GRANT INSERT ON message TO member;
GRANT SELECT (choice) ON vote TO member;
ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner_id = me());
CREATE POLICY shared ON note FOR SELECT USING (id IN (SELECT note_id FROM share WHERE person_id = me()));
ALTER TABLE share ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON share USING (person_id = me());
ALTER TABLE report ENABLE ROW LEVEL SECURITY;
CREATE POLICY anybody ON report FOR INSERT WITH CHECK (true);
CREATE POLICY shown ON report FOR SELECT USING (is_public);
ALTER TABLE draft ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON draft USING (owner = me());
INSERT INTO person VALUES ('a', 'Ada', 'x'), ('b', 'Bob', 'y');
INSERT INTO note (id, owner_id, title) VALUES (1, 'a', '1'), (2, 'b', 'hidden'), (3, 'b', '3');
INSERT INTO share VALUES (3, 'a');
INSERT INTO remark VALUES (1, 1, 'fine'), (2, 2, 'so so');
INSERT INTO vote VALUES ('a', 'tea');
INSERT INTO draft (_id, owner) VALUES (1, 'a'), (2, 'b');
"""

READS = examples("""
{ note { id owner { name label } }  noteById(id: 2) { id }  noteAggregate { count }  noteConnection { totalCount } }
-> {"note": [{"id": 1, "owner": {"name": "Ada", "label": "Ada"}}, {"id": 3, "owner": {"name": "Bob", "label": "Bob"}}],
   "noteById": null, "noteAggregate": {"count": 2}, "noteConnection": {"totalCount": 2}}

{ remark(orderBy: [{note: {title: DESC}}]) { id note { id } }
  some: remark(where: {note: {title: {eq: "hidden"}}}) { id } }
-> {"remark": [{"id": 2, "note": null}, {"id": 1, "note": {"id": 1}}], "some": []}

{ person(where: {noteAggregate: {count: {eq: 1}}}, orderBy: [{noteAggregate: {max: {title: ASC}}}]) {
  id noteGroups { count } } }
-> {"person": [{"id": "a", "noteGroups": [{"count": 1}]}, {"id": "b", "noteGroups": [{"count": 1}]}]}

{ titled(word: "hidden") { id }  me  myTitles(orderBy: [{id: ASC}]) { id owner { name } }  viewed { id } }
-> {"titled": [], "me": "a", "myTitles": [{"id": 1, "owner": {"name": "Ada"}}, {"id": 3, "owner": {"name": "Bob"}}],
   "viewed": [{"id": 1}, {"id": 3}]}

{ vote { choice }  draft { _doc } }
-> {"vote": [{"choice": "tea"}], "draft": [{"_doc": {"_id": 1, "owner": "a"}}]}

{ peek }
-> {"peek": null}
! insufficient_privilege ["peek"]

query @explain { note { id } }
! insufficient_privilege []
""")

OF_THE_OWNER = examples("""
{ noteCount  allTitlesAggregate { count } }
-> {"noteCount": 3, "allTitlesAggregate": {"count": 3}}
""")

WRITES = examples("""
mutation { insertNote(rows: {id: 9, title: "new", remark: {id: 9}}) { ownerId remark { id } } }
-> {"insertNote": [{"ownerId": "a", "remark": [{"id": 9}]}]}

mutation { insertNote(rows: {id: 9, ownerId: "b"}) { id } }
-> null
! insufficient_privilege ["insertNote"]

mutation { insertRemark(rows: {id: 9, note: {id: 9, ownerId: "b"}}) { id } }
-> null
! insufficient_privilege ["insertRemark"]

mutation { updateNote(where: {}, set: {title: "x"}, inc: {likes: 1}) { id likes }
  a: updateNoteById(id: 2, set: {title: "x"}) { id }  b: updateNoteById(id: 3, set: {title: "x"}) { id } }
-> {"updateNote": [{"id": 1, "likes": 1}], "a": null, "b": null}

mutation { a: deleteNoteById(id: 2) { title }  b: deleteNoteById(id: 3) { title }  deleteNote(where: {}) { id } }
-> {"a": null, "b": null, "deleteNote": [{"id": 1}]}

mutation { upsertNote(rows: [{id: 1, title: "x"}, {id: 9, title: "y"}]) { id title } }
-> {"upsertNote": [{"id": 1, "title": "x"}, {"id": 9, "title": "y"}]}

mutation { upsertNote(rows: {id: 2, title: "x"}) { id } }
-> null
! insufficient_privilege ["upsertNote"]

mutation { updateRemarkById(id: 2, set: {note: {update: {title: "x"}}}) { note { id } } }
-> {"updateRemarkById": {"note": null}}

mutation { updateRemarkById(id: 1, set: {note: {connect: {id: {eq: 2}}}}) { id } }
-> null
! BAD_USER_INPUT ["updateRemarkById"]

mutation { insertMessage(rows: [{body: "hello"}, {body: "again"}]) }
-> {"insertMessage": 2}

mutation { insertReport(rows: {id: 1}) { id } }
-> null
! insufficient_privilege ["insertReport"]

mutation { insertReport(rows: {id: 1}) { __typename } }
-> {"insertReport": [{"__typename": "Report"}]}

mutation { updateDraft(where: {}, set: {_doc: {owner: "a", size: 1}}) { _doc } }
-> {"updateDraft": [{"_doc": {"_id": 1, "owner": "a", "size": 1}}]}

mutation { upsertDraft(rows: {_id: 2, _doc: {owner: "a"}}) { _id } }
-> null
! insufficient_privilege ["upsertDraft"]
""")

NOT_IN_THE_SCHEMA = [
    "{ payroll { id } }",
    "{ paid { id } }",
    "{ message { id } }",
    "{ person { secret } }",
    "{ person { payroll { id } } }",
    '{ person(where: {secret: {eq: "x"}}) { id } }',
    "{ person(orderBy: [{secret: ASC}]) { id } }",
    '{ personBySecret(secret: "x") { id } }',
    "{ personAggregate { max { secret } } }",
    "{ personGroups { key { secret } } }",
    "{ vote { _nodeId } }",
    "{ voteConnection { totalCount } }",
    "{ draft { owner } }",
    '{ note(asOf: "2020-01-01T00:00:00Z") { id } }',
    "mutation { wipe }",
    "mutation { deleteRemark(where: {}) { id } }",
    "mutation { insertNote(rows: {rating: 1}) { id } }",
    'mutation { updateNote(where: {}, set: {ownerId: "b"}) { id } }',
    "query ($w: PayrollWhere) { me }",
    "mutation { updateNote(where: {}, inc: {rating: 1}) { id } }",
    "subscription { payrollDeltas { isFirst } }",
]


class As:
    """A session of a user, where the helpers expect a database."""

    def __init__(self, db: phantomdb.Database, sub: str = "a", role: str = "member") -> None:
        self.session = db.session(role=role, claims={"sub": sub})
        self.frontend = self.session.frontend("graphql")
        self.graphql = self.frontend.execute


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(SETUP) as database:
        yield database


@pytest.fixture(scope="module")
def shared() -> Iterator[phantomdb.Database]:
    with graphql_database(SETUP) as database:
        yield database


@pytest.mark.slow
@pytest.mark.parametrize("executor", [None, "vector"])
@pytest.mark.parametrize("example", READS + OF_THE_OWNER, ids=str)
def test_reads_obey_grants_and_policies(shared: phantomdb.Database, example: Example, executor: str | None) -> None:
    ada = As(shared)
    ada.session.settings.only_executor = executor
    for _ in range(3):  # with plans that others have made
        shared.graphql(example.text)
        As(shared, "b").graphql(example.text)
        example.check(ada)


@pytest.mark.slow
@pytest.mark.parametrize("example", WRITES, ids=str)
def test_writes_obey_grants_and_policies(shared: phantomdb.Database, example: Example) -> None:
    for isolation in ("serializable", "read committed"):
        with shared.transaction(isolation=isolation) as txn:
            txn.sql("""SELECT set_config('request.jwt.claims', '{"sub": "a"}', true); SET LOCAL ROLE member""")
            example.check(txn)
            txn.rollback()


@pytest.mark.parametrize("text", NOT_IN_THE_SCHEMA)
def test_fields_without_a_grant_fail_validation(shared: phantomdb.Database, text: str) -> None:
    assert As(shared).graphql(text).errors[0]["extensions"]["code"] == "GRAPHQL_VALIDATION_FAILED"


@pytest.mark.parametrize("role", ["member", "nobody", "reader"])
def test_schemas_are_valid(shared: phantomdb.Database, role: str) -> None:
    schema = As(shared, role=role).frontend.schema.graphql.whole
    schema._validation_errors = None
    assert validate_schema(schema) == []
    text = print_schema(schema)
    assert ("secret" in text) == ("ayroll" in text) == (role == "reader")
    assert ("  note: Note\n" in text) == (role != "nobody"), "a relation to a table with policies is nullable"


@pytest.mark.slow
def test_suggestions_and_node_ids_reveal_nothing_hidden(shared: phantomdb.Database) -> None:
    ada = As(shared)
    for text in ("{ payrol { id } }", "{ person { secre } }", "query ($w: PayrolWhere) { me }"):
        assert b"Did you mean" in shared.graphql(text).json
        assert b"ayroll" not in ada.graphql(text).json and b"secret" not in ada.graphql(text).json
    own, hidden, _ = (row["_nodeId"] for row in data_of(shared, "{ note { _nodeId } }")["note"])
    text = "query ($id: ID!) { node(id: $id) { __typename } }"
    assert [data_of(ada, text, {"id": one})["node"] for one in (own, hidden)] == [{"__typename": "Note"}, None]
    assert ada.graphql(text, {"id": data_of(shared, "{ vote { _nodeId } }")["vote"][0]["_nodeId"]}).data is None


@pytest.mark.slow
@pytest.mark.heavy
def test_hidden_rows_and_columns_change_no_byte() -> None:
    other = """; UPDATE person SET secret = secret || '!'; UPDATE vote SET voter = 'z'; UPDATE note SET title = '1'
               WHERE id = 2; INSERT INTO note (id, owner_id, title) SELECT n, 'b', 'x' FROM generate_series(10, 99) n;
               INSERT INTO share VALUES (1, 'b'); INSERT INTO payroll VALUES (1, 'a');
               INSERT INTO draft (_id, owner, plans) SELECT 'k' || n, 'b', 'x' FROM generate_series(10, 99) n"""
    texts = [
        get_introspection_query(),
        *NOT_IN_THE_SCHEMA,
        *(example.text for example in READS + WRITES),
        "{ noteConnection(first: 1) { edges { cursor node { _nodeId } } pageInfo { hasNextPage } } }",
        '{ note(where: {title: {regex: "("}, id: {eq: 10}}) { id } }',
        "{ draft { plan } }",
    ]
    with graphql_database(SETUP) as one, graphql_database(SETUP + other) as two:
        for text in texts:
            assert As(one).graphql(text).json == As(two).graphql(text).json, text


def test_the_schema_follows_grants(db: phantomdb.Database) -> None:
    ada = As(db)
    for change, is_allowed in [
        ("GRANT SELECT ON payroll TO nobody", False),
        ("GRANT nobody TO member", True),
        ("REVOKE nobody FROM member", False),
        ("GRANT SELECT ON payroll TO PUBLIC", True),
        ("REVOKE USAGE ON SCHEMA public FROM PUBLIC", False),
    ]:
        db.sql(change)
        assert (ada.graphql("{ payroll { id } }").errors is None) == is_allowed, change


@pytest.mark.one_worker("a Python function belongs to one process")
def test_root_fields_in_python_are_for_the_roles_that_they_name(db: phantomdb.Database) -> None:
    app = phantomdb.App()

    @app.query
    def private() -> int:
        return 1

    @app.query(roles=["member"])
    def counted(context: phantomdb.Context) -> int:
        return len(context.sql("SELECT id FROM note").fetchall())

    @app.field("person")
    def hint(secret: str) -> str:
        return secret

    app.start(db)
    assert data_of(As(db), "{ counted }") == {"counted": 2}
    for role, text in (("member", "{ private }"), ("nobody", "{ counted }"), ("member", "{ person { hint } }")):
        assert As(db, role=role).graphql(text).errors[0]["extensions"]["code"] == "GRAPHQL_VALIDATION_FAILED"


@pytest.mark.slow
def test_a_subscriber_holds_what_a_fresh_query_gives(db: phantomdb.Database) -> None:
    choose = random.Random(1)
    fields = [
        "note { id title owner { name } share { personId } }",
        "noteAggregate { count }",
        'titled(word: "1") { id }',
        "remark { note { title } }",
        "share { note { title } }",
        "myTitles { title }",
    ]
    changes = [
        "UPDATE note SET title = '{title}' WHERE id = {id}",
        "UPDATE note SET owner_id = '{who}' WHERE id = {id}",
        "INSERT INTO note (id, owner_id) VALUES ({id}, '{who}') ON CONFLICT DO NOTHING",
        "INSERT INTO share SELECT id, '{who}' FROM note WHERE id = {id} ON CONFLICT DO NOTHING",
        "DELETE FROM share WHERE note_id = {id}",
        "DELETE FROM note WHERE id = {id} AND id > 2",
        "UPDATE person SET name = '{title}' WHERE id = '{who}'",
        "ALTER POLICY own ON share USING (person_id = me() AND note_id <> {id})",
    ]
    users = [As(db, "a"), As(db, "b")]
    live = {(user, field): user.frontend.begin(f"subscription {{ {field} }}") for user in users for field in fields}
    held = {}
    for _ in range(60):
        for (user, field), subscription in live.items():
            if (update := subscription.next(0)) is not None:
                held[user, field] = update.json
            assert held[user, field] == user.graphql(f"{{ {field} }}").json
        db.sql(
            choose.choice(changes).format(id=choose.randint(1, 4), who=choose.choice("ab"), title=choose.randint(1, 3))
        )
    db.sql("REVOKE SELECT ON note FROM member")
    assert live[users[0], fields[0]].next(60).errors


def test_the_feed_shows_only_permitted_changes(db: phantomdb.Database) -> None:
    ada = As(db)
    with ada.frontend.begin("subscription { _changes { changes { table kind old new } } }") as live:
        db.sql("UPDATE note SET title = 'x' WHERE id = 2; INSERT INTO payroll VALUES (1); UPDATE vote SET choice = ''")
        db.sql("UPDATE person SET secret = 'z' WHERE id = 'a'")
        db.sql("UPDATE person SET name = 'A' WHERE id = 'a'")
        db.sql("UPDATE note SET owner_id = 'b' WHERE id = 1")
        db.sql("UPDATE draft SET owner = 'b'")
        assert [change for _ in range(3) for change in live.next(60).data["_changes"]["changes"]] == [
            {"table": "person", "kind": "UPDATED", "old": {"id": "a", "name": "Ada"}, "new": {"id": "a", "name": "A"}},
            {"table": "note", "kind": "DELETED", "old": {"id": 1}, "new": None},
            {"table": "draft", "kind": "DELETED", "old": {"_id": 1}, "new": None},
        ]
    for arguments in ('tables: ["payroll"]', 'tables: ["public.message"]', f'since: "{db.timestamp}"'):
        assert ada.frontend.begin(f"subscription {{ _changes({arguments}) {{ token }} }}").errors
