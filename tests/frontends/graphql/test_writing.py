"""Nested upserts, links, counts, merges, changes of views, and what the errors of constraints tell a form."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.graphql.limits import Limits
from tests.support.graphql import TRACKER, Example, codes_of, data_of, examples, graphql_database

pytestmark = [pytest.mark.slow, pytest.mark.variants("sharded")]

VIEWS = """
CREATE VIEW draft AS SELECT id, title AS "the name", state, points, points * 2 AS twice, author_id, extra, notes, tags
    FROM issue WHERE state = 'open' WITH CHECK OPTION;
ALTER VIEW draft ALTER state SET DEFAULT 'open';
CREATE VIEW byline AS SELECT i.id, p.name FROM issue i JOIN person p ON p.id = i.author_id;
CREATE FUNCTION rename() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN UPDATE person SET name = NEW.name WHERE name = OLD.name; RETURN NEW; END';
CREATE TRIGGER renames INSTEAD OF UPDATE ON byline FOR EACH ROW EXECUTE FUNCTION rename();
CREATE TABLE pin (id integer PRIMARY KEY, issue_id integer REFERENCES issue INITIALLY DEFERRED);
CREATE TABLE setting (scope jsonb PRIMARY KEY);
"""

EXAMPLES = examples("""
mutation { insertIssue(rows: [
  {id: 5, title: "a", author: {id: 1, name: "Ada L.", _upsertBy: ID},
   labels: {insert: [{name: "bug", _upsertBy: NAME}, {name: "new", _upsertBy: NAME}]}},
  {id: 6, title: "b", author: {id: 9, name: "Di", _upsertBy: NAME},
   labels: {insert: {name: "new", color: "red", _upsertBy: NAME}, connect: {name: {eq: "ui"}}}}])
  { author { name } labels(orderBy: {name: ASC}) { name color } } }
-> {"insertIssue": [
   {"author": {"name": "Ada L."}, "labels": [{"name": "bug", "color": null}, {"name": "new", "color": "red"}]},
   {"author": {"name": "Di"}, "labels": [{"name": "new", "color": "red"}, {"name": "ui", "color": null}]}]}

mutation { updatePersonById(id: 3, set: {issue: {insert: [{id: 4, title: "mine", _upsertBy: ID},
  {id: 7, title: "new", _upsertBy: ID}]}}) { issue { title points } } }
-> {"updatePersonById": {"issue": [{"title": "mine", "points": 1}, {"title": "new", "points": null}]}}

mutation { updateIssue(where: {id: {lte: 2}},
  set: {labels: {disconnect: {name: {eq: "bug"}}, connect: {name: {eq: "ui"}}}})
  { labels { name } } deleteLabelsMany(where: {not: {issue: {}}}) { count } }
-> {"updateIssue": [{"labels": [{"name": "ui"}]}, {"labels": [{"name": "ui"}]}], "deleteLabelsMany": {"count": 2}}

mutation { upsertIssue(rows: {id: 1, labels: {disconnect: {}}}) { labels { name } } }
-> {"upsertIssue": [{"labels": []}]}

mutation ($n: String) { updateIssueById(id: 1, set: {labels: {disconnect: {name: {eq: $n}}}}) { id } }
! BAD_USER_INPUT []

mutation { updateIssueById(id: 1, set: {labels: {disconnect: {name: {}}}}) { id } }
-> null
! BAD_USER_INPUT ["updateIssueById"]

mutation ($b: Boolean) { deleteIssueMany(where: {isBig: {eq: $b}}) { count } }
! BAD_USER_INPUT []

mutation { a: updateIssueMany(where: {isBig: {eq: true}}, inc: {points: 1}) { __typename count }
  b: insertPersonMany(rows: {id: 4, name: "Di"}) { count } c: upsertPersonMany(rows: {id: 4, country: "F"}) { count } }
-> {"a": {"__typename": "_Changed", "count": 2}, "b": {"count": 1}, "c": {"count": 1}}

mutation { updateIssue(where: {id: {lte: 3}}, merge: {extra: {b: 2}, notes: {y: 2}}, append: {tags: ["y"]})
  { extra notes tags } }
-> {"updateIssue": [{"extra": {"a": 1, "b": 2}, "notes": {"z": 1, "y": 2}, "tags": ["x", "y"]},
   {"extra": [1, {"b": 2}], "notes": {"y": 2}, "tags": ["y"]}, {"extra": {"b": 2}, "notes": {"y": 2}, "tags": ["y"]}]}

mutation { updateIssueById(id: 1, set: {tags: []}, append: {tags: ["y"]}) { id } }
-> null
! BAD_USER_INPUT ["updateIssueById"]

mutation { insertDraft(rows: [{id: 5, theName: "x", points: 2, authorId: 2}, {id: 6, theName: "y"}])
  { state twice author { name } } }
-> {"insertDraft": [{"state": "open", "twice": 4, "author": {"name": "Bob"}},
   {"state": "open", "twice": null, "author": null}]}

mutation { updateDraft(where: {author: {name: {eq: "Ada"}}, twice: {lt: 20}}, set: {theName: "z"}, inc: {points: 1},
  merge: {extra: {b: 2}, notes: {y: 2}}, append: {tags: ["y"]}) { id theName twice extra notes tags } }
-> {"updateDraft": [{"id": 1, "theName": "z", "twice": 8, "extra": {"a": 1, "b": 2}, "notes": {"y": 2, "z": 1},
   "tags": ["x", "y"]}]}

mutation { a: deleteDraft(where: {id: {eq: 1}}) { theName } b: updateDraftMany(where: {}, set: {}) { count }
  c: deleteDraftMany(where: {}) { count } d: deleteIssueMany(where: {}) { count } }
-> {"a": [{"theName": "100% a_b"}], "b": {"count": 1}, "c": {"count": 1}, "d": {"count": 2}}

mutation { updateDraftMany(where: {}, set: {state: "done"}) { count } }
-> null
! with_check_option_violation ["updateDraftMany"]

mutation { updateDraftMany(where: {}, set: {twice: 1}) { count } }
! GRAPHQL_VALIDATION_FAILED []

mutation { updateByline(where: {id: {eq: 3}}, set: {name: "Bo"}) { name } upsertPerson(rows: {id: 2}) { name } }
-> {"updateByline": [{"name": "Bo"}], "upsertPerson": [{"name": "Bo"}]}

mutation { deleteByline(where: {}) { id } }
! GRAPHQL_VALIDATION_FAILED []
""")


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with graphql_database(TRACKER + VIEWS) as database:
        yield database


@pytest.mark.parametrize("example", EXAMPLES, ids=str)
def test_a_mutation_writes_its_rows(db: phantomdb.Database, example: Example) -> None:
    example.check_without_effect(db)


@pytest.mark.parametrize(
    ("field", "constraint", "table", "column", "fields"),
    [
        ('insertPerson(rows: {id: 9, name: "Ada"})', "person_name_key", "person", "name", ["name"]),
        (
            "insertIssueLabels(rows: {issueId: 1, labelId: 1})",
            "issue_labels_pkey",
            "issue_labels",
            None,
            ["issueId", "labelId"],
        ),
        ("updateIssueById(id: 1, set: {authorId: 9})", "issue_author_id_fkey", "issue", "author_id", ["authorId"]),
        ("updateIssueById(id: 1, set: {points: 0})", "issue_points_check", "issue", "points", ["points"]),
        ("updateIssueById(id: 1, set: {title: null})", None, "issue", "title", ["title"]),
        (f'updateIssueById(id: 1, set: {{title: "{"x" * 21}"}})', None, "issue", "title", ["title"]),
        ("updateIssueById(id: 1, inc: {points: 2147483647})", None, "issue", "points", ["points"]),
        ("updateIssueMany(where: {}, inc: {points: 2147483647})", None, "issue", "points", ["points"]),
        ("insertPin(rows: {id: 1, issueId: 9})", "pin_issue_id_fkey", "pin", "issue_id", ["issueId"]),
    ],
)
def test_an_error_names_its_constraint_and_fields(
    db: phantomdb.Database, field: str, constraint: str | None, table: str, column: str | None, fields: list[str]
) -> None:
    [error] = db.graphql(f"mutation {{ {field} {{ __typename }} }}").errors or ()
    found = [error["extensions"].get(name) for name in ("constraint", "table", "column", "fields")]
    assert found == [constraint, table, column, fields]


def test_a_count_is_not_limited_by_the_rows_of_a_page_but_given_rows_are_limited() -> None:
    with graphql_database(TRACKER + VIEWS) as db:
        db.frontend("graphql").limits = Limits(page_rows=1, written_rows=2)
        assert codes_of(db, "mutation { updateIssue(where: {}, set: {points: 7}) { id } }") == ["too_many_rows"]
        assert codes_of(db, "mutation { updateDraft(where: {}, set: {points: 7}) { id } }") == ["too_many_rows"]
        rows = ", ".join(f'{{id: {number}, theName: "x"}}' for number in (7, 8, 9))
        assert codes_of(db, f"mutation {{ insertDraftMany(rows: [{rows}]) {{ count }} }}") == ["too_many_rows"]
        links = "set: {labels: {connect: {id: {eq: 3}}}}"
        assert codes_of(db, f"mutation {{ updateIssueMany(where: {{}}, {links}) {{ count }} }}") == ["too_many_rows"]
        assert db.sql("SELECT sum(points), (SELECT count(*) FROM issue_labels) FROM issue").fetchall() == [(18, 3)]
        text = "mutation { updateIssueMany(where: {}, set: {points: 7}) { count } }"
        assert data_of(db, text) == {"updateIssueMany": {"count": 4}}


def test_documents_are_merged_appended_to_and_upserted() -> None:
    with graphql_database("") as db:
        db["post"].insert_many([{"_id": 1, "meta": {"b": 1}, "tags": ["x"]}, {"_id": 2}])
        text = 'mutation { updatePostMany(where: {}, merge: {meta: {a: 2}}, append: {tags: ["y"]}) { count } }'
        assert data_of(db, text) == {"updatePostMany": {"count": 2}}
        data_of(db, 'mutation { insertPost(rows: {_id: 2, tags: ["z"], _upsertBy: ID}) { _id } }')
        assert list(db["post"].find()) == [
            {"_id": 1, "meta": {"b": 1, "a": 2}, "tags": ["x", "y"]},
            {"_id": 2, "meta": {"a": 2}, "tags": ["z"]},
        ]
        assert codes_of(db, "mutation { updatePostMany(where: {}, merge: {meta: 5}) { count } }") == ["other_type"]


def test_a_tenants_rows_are_linked_only_to_its_own() -> None:
    with graphql_database("""
        CREATE TABLE task (org integer, id integer, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
        CREATE TABLE tag (org integer, id uuid, PRIMARY KEY (org, id)) PARTITION BY HASH (org);
        CREATE TABLE task_tag (org integer, task_id integer, tag_id uuid, PRIMARY KEY (org, task_id, tag_id),
            FOREIGN KEY (org, task_id) REFERENCES task, FOREIGN KEY (org, tag_id) REFERENCES tag)
            PARTITION BY HASH (org);
        COMMENT ON CONSTRAINT task_tag_org_tag_id_fkey ON task_tag IS '@manyName tag';
        INSERT INTO tag VALUES (1, gen_random_uuid()), (2, gen_random_uuid())""") as db:
        text = (
            "mutation ($o: Int) { insertTask(rows: {org: 1, id: 1, tag: {connect: {org: {eq: $o}}}}) { tag { org } } }"
        )
        assert codes_of(db, text, {"o": 2}) == ["BAD_USER_INPUT"]
        assert data_of(db, text, {"o": 1}) == {"insertTask": [{"tag": [{"org": 1}]}]}


RIGHTS = """
CREATE ROLE member;
GRANT SELECT, INSERT, UPDATE, DELETE ON issue, issue_labels TO member;
GRANT SELECT, INSERT ON labels TO member; GRANT USAGE ON SEQUENCE labels_id_seq TO member;
GRANT SELECT (id, points), UPDATE (points) ON draft TO member;
ALTER TABLE issue ENABLE ROW LEVEL SECURITY; ALTER TABLE labels ENABLE ROW LEVEL SECURITY;
ALTER TABLE issue_labels ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON issue USING (author_id = 1);
CREATE POLICY open ON labels USING (name <> 'ui');
CREATE POLICY first ON issue_labels USING (issue_id = 1);
CREATE VIEW mine WITH (security_invoker) AS SELECT id, points FROM issue; GRANT ALL ON mine TO member;
"""


def test_links_upserts_counts_and_views_obey_grants_and_policies() -> None:
    with graphql_database(TRACKER + VIEWS + RIGHTS) as db, db.session(role="member") as user:

        def linked(number: int, actions: str) -> str:
            return (
                f"mutation {{ updateIssueById(id: {number}, set: {{labels: {{{actions}}}}}) {{ labels {{ name }} }} }}"
            )

        assert data_of(user, "{ issue { labels { name } } }") == {
            "issue": [{"labels": [{"name": "bug"}]}, {"labels": []}]
        }
        assert codes_of(user, linked(2, 'connect: {name: {eq: "unused"}}')) == ["insufficient_privilege"]
        assert codes_of(user, linked(1, 'connect: {name: {eq: "ui"}}')) == ["BAD_USER_INPUT"]
        assert codes_of(user, linked(1, 'insert: {name: "bug", color: "", _upsertBy: NAME}')) == [
            "insufficient_privilege"
        ]
        assert data_of(user, linked(1, 'disconnect: {}, insert: {name: "unused", _upsertBy: NAME}')) == {
            "updateIssueById": {"labels": [{"name": "unused"}]}
        }
        assert db.sql("SELECT * FROM issue_labels ORDER BY 1, 2").fetchall() == [(1, 2), (1, 3), (2, 1)]
        stolen = 'mutation { insertIssue(rows: {id: 3, title: "x", authorId: 1, _upsertBy: ID}) { id } }'
        assert codes_of(user, stolen) == ["unique_violation"]
        text = """mutation { a: updateIssueMany(where: {}, inc: {points: 10}) { count }
                             b: updateMineMany(where: {}, inc: {points: 100}) { count }
                             c: updateDraft(where: {id: {gt: 1}}, inc: {points: 1000}) { points } }"""
        assert data_of(user, text) == {"a": {"count": 2}, "b": {"count": 2}, "c": [{"points": 1009}]}
        assert codes_of(user, "mutation { deleteDraftMany(where: {}) { count } }") == ["GRAPHQL_VALIDATION_FAILED"]
        with db.session(role="reader") as reader:
            assert codes_of(reader, "mutation { deleteDraftMany(where: {}) { count } }") == ["insufficient_privilege"]
        db.sql("REVOKE ALL ON issue_labels FROM member")
        assert codes_of(user, "{ issue { labels { name } } }") == ["GRAPHQL_VALIDATION_FAILED"]


@pytest.mark.parametrize(
    "field",
    [
        "deleteIssue(where: {extra: {contains: {tenant: $j}}})",
        "deleteIssueMany(where: {not: {extra: {containedIn: {a: 1, b: [{c: $j}]}}}})",
        "updateDraft(where: {extra: {at: {path: [], eq: [$j]}}}, set: {})",
        "updatePersonById(id: 1, set: {issue: {delete: {extra: {contains: {tenant: $j}}}}})",
        "deleteSettingByScope(scope: {tenant: $j})",
    ],
)
def test_a_variable_without_a_value_inside_of_an_operand_chooses_no_rows(db: phantomdb.Database, field: str) -> None:
    [error] = db.graphql(f"mutation ($j: JSON) {{ {field} {{ __typename }} }}").errors or ()
    assert "$j was not given" in error["message"]


def test_a_query_leaves_out_an_operand_that_has_only_omitted_variables(db: phantomdb.Database) -> None:
    def ids(condition: str, **variables: object) -> list[int]:
        where = f"or: [{{id: {{eq: 4}}}}, {{{condition}}}]"
        declared = ", ".join(one for one in ("$j: JSON", "$s: String") if one[:2] in condition)
        data = data_of(db, f"query ({declared}) {{ issue(where: {{{where}}}) {{ id }} }}", variables)
        return [row["id"] for row in data["issue"]]

    assert ids("extra: {contains: {a: $j}}") == ids("not: {extra: {contains: [{a: $j}]}}") == [4]
    assert ids("not: {tags: {hasAll: [$s]}}") == [4]
    assert ids("extra: {contains: {a: $j}}", j=1) == ids("extra: {contains: {a: 1, b: $j}}") == [1, 4]


GUARDED = """
CREATE ROLE member; GRANT ALL ON person, issue TO member; ALTER TABLE issue ENABLE ROW LEVEL SECURITY;
CREATE POLICY sees ON issue FOR SELECT USING (true); CREATE POLICY adds ON issue FOR INSERT WITH CHECK (true);
CREATE POLICY changes ON issue FOR UPDATE USING (id <> 1);
CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
    NEW.title = lower(NEW.title); IF NEW.title = 'skip' THEN RETURN NULL; END IF; RETURN NEW; END$$;
CREATE TRIGGER tidies BEFORE INSERT OR UPDATE ON issue FOR EACH ROW EXECUTE FUNCTION tidy();
CREATE UNIQUE INDEX ON issue (title);
"""
PARENT = '{id: 1, name: "changed", _upsertBy: ID}'


@pytest.fixture(scope="module")
def guarded() -> Iterator[phantomdb.Database]:
    with graphql_database(TRACKER + GUARDED) as database:
        yield database


@pytest.mark.parametrize(
    ("field", "codes"),
    [
        (f"updateIssueById(id: 404, set: {{author: {{insert: {PARENT}}}}})", []),
        (f"updateIssueMany(where: {{id: {{eq: 1}}}}, set: {{author: {{insert: {PARENT}}}}})", []),
        (f'updateIssueById(id: 2, set: {{title: "skip", author: {{insert: {PARENT}}}}})', ["raise_exception"]),
        (f'insertIssueMany(rows: {{id: 9, title: "skip", author: {PARENT}}})', ["raise_exception"]),
        (f'upsertIssueMany(rows: {{id: 9, title: "skip", author: {{insert: {PARENT}}}}})', ["raise_exception"]),
        ("updatePersonById(id: 2, set: {issue: {connect: {id: {eq: 1}}}})", ["insufficient_privilege"]),
        ("updatePersonById(id: 1, set: {issue: {connect: {id: {eq: 1}}}})", []),
        (
            'insertPerson(rows: {id: 9, name: "Di", issue: {id: 1, title: "", _upsertBy: ID}})',
            ["insufficient_privilege"],
        ),
        ('upsertIssue(rows: {id: 9, title: "100% A_B"}, by: TITLE)', ["insufficient_privilege"]),
    ],
)
def test_a_row_that_is_not_written_leaves_all_as_it_was(
    guarded: phantomdb.Database, field: str, codes: list[str]
) -> None:
    text = "SELECT * FROM person FULL JOIN issue ON author_id = person.id ORDER BY issue.id"
    before = guarded.sql(text).fetchall()
    with guarded.session(role="member") as user:
        assert codes_of(user, f"mutation {{ {field} {{ __typename }} }}") == codes
    assert guarded.sql(text).fetchall() == before


@pytest.mark.parametrize(
    "example",
    examples("""
mutation { a: upsertIssue(rows: [{id: 4, title: "NOBODY", points: 2}, {id: 8, title: "NEW"}], by: TITLE) { id points }
  b: insertIssue(rows: {id: 8, title: "New", points: 3, _upsertBy: TITLE}) { title points } }
-> {"a": [{"id": 4, "points": 2}, {"id": 8, "points": null}], "b": [{"title": "new", "points": 3}]}

mutation { a: insertIssueMany(rows: [{id: 7, title: "skip", labels: {connect: {id: {eq: 1}}}},
                                     {id: 8, title: "x", labels: {connect: {id: {eq: 3}}}}]) { count }
  b: upsertIssueMany(rows: [{id: 7, title: "skip"}, {id: 2, title: "skip"}, {id: 3, title: "y"}]) { count }
  c: updateIssueById(id: 8, set: {}) { labels { id } } }
-> {"a": {"count": 1}, "b": {"count": 1}, "c": {"labels": [{"id": 3}]}}
"""),
    ids=str,
)
def test_triggers_change_the_keys_of_upserts_and_skip_counted_rows(
    guarded: phantomdb.Database, example: Example
) -> None:
    example.check_without_effect(guarded)


def test_an_upsert_finds_a_row_by_a_default_and_by_a_generated_column() -> None:
    with graphql_database("""CREATE TABLE tag (org integer DEFAULT 1, name text, n integer,
        slug text GENERATED ALWAYS AS (lower(name)) STORED, PRIMARY KEY (org, slug)) PARTITION BY HASH (org)""") as db:
        for name in ("bug", "BUG"):
            data_of(db, f'mutation {{ upsertTag(rows: {{name: "{name}"}}) {{ slug }} }}')
        assert db.sql("SELECT org, name FROM tag").fetchall() == [(1, "BUG")]


def test_an_upsert_does_not_overwrite_the_row_at_which_a_sequence_lags() -> None:
    with graphql_database("CREATE TABLE t (id serial PRIMARY KEY, n integer); INSERT INTO t VALUES (1, 1)") as db:
        assert codes_of(db, "mutation { upsertT(rows: {n: 2}) { id } }") == ["unique_violation"]


@pytest.mark.parametrize(
    "field",
    [
        "updateIssueById(id: 1, set: {author: {connect: {id: {eq: 2}}}})",
        "updatePersonById(id: 2, set: {issue: {connect: {id: {eq: 1}}}})",
        "upsertIssue(rows: {id: 1, authorId: 2})",
        "updateIssueById(id: 1, set: {pin: {connect: {id: {eq: 1}}}})",
    ],
)
def test_relations_and_upserts_do_not_update_what_a_comment_omits(field: str) -> None:
    with graphql_database(f"""{TRACKER}; COMMENT ON COLUMN issue.author_id IS '@omit update';
        CREATE TABLE pin (id integer PRIMARY KEY, issue_id integer REFERENCES issue); INSERT INTO pin VALUES (1, 2);
        COMMENT ON TABLE pin IS '@omit update'""") as db:
        assert codes_of(db, f"mutation {{ {field} {{ __typename }} }}") == ["insufficient_privilege"]


KEPT_PARENTS = """
CREATE TABLE owner (id integer PRIMARY KEY);
CREATE TABLE pet (id integer PRIMARY KEY, owner_id integer REFERENCES owner);
INSERT INTO owner VALUES (1), (2), (3), (4); INSERT INTO pet VALUES (1, 1), (2, 2), (3, 3), (4, 4), (5, 4), (6, NULL);
CREATE ROLE member; GRANT ALL ON owner, pet TO member; ALTER TABLE owner ENABLE ROW LEVEL SECURITY;
CREATE POLICY sees ON owner FOR SELECT USING (id <> 1); CREATE POLICY removes ON owner FOR DELETE USING (id <> 2);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER keeps BEFORE DELETE ON owner FOR EACH ROW WHEN (OLD.id = 3) EXECUTE FUNCTION keep();
"""


@pytest.mark.parametrize(
    "field",
    [
        "updatePet(where: {id: {in: [%d, %d, %d]}}, set: {owner: {delete: true}})",
        "upsertPet(rows: [" + "{id: %d, owner: {delete: true}}" * 3 + "])",
    ],
    ids=["update", "upsert"],
)
def test_a_parent_that_is_hidden_protected_or_kept_is_not_disconnected_by_its_deletion(field: str) -> None:
    with graphql_database(KEPT_PARENTS) as db, db.session(role="member") as user:
        for kept in 1, 2, 3:
            assert codes_of(user, f"mutation {{ {field % (4, 5, kept)} {{ id }} }}") == ["BAD_USER_INPUT"]
        assert db.sql("SELECT count(owner_id) FROM pet").scalar() == 5
        assert codes_of(user, f"mutation {{ {field % (4, 5, 6)} {{ id }} }}") == []
        assert db.sql("SELECT count(owner_id), (SELECT max(id) FROM owner) FROM pet").fetchall() == [(3, 3)]


def test_the_deletion_of_a_missing_parent_clears_the_reference() -> None:
    with graphql_database("""CREATE TABLE owner (id integer PRIMARY KEY);
        CREATE TABLE pet (id integer PRIMARY KEY, owner_id integer); INSERT INTO pet VALUES (1, 9);
        ALTER TABLE pet ADD FOREIGN KEY (owner_id) REFERENCES owner NOT VALID""") as db:
        mutation = "mutation { updatePetById(id: 1, set: {owner: {delete: true}}) { ownerId } }"
        assert data_of(db, mutation) == {"updatePetById": {"ownerId": None}}
