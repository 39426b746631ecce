"""A nested mutation does what its statements do one after the other, with triggers and policies."""

from __future__ import annotations

from collections.abc import Callable

import pytest

import phantomdb
from phantomdb.embedded.sessions import ProgramSession

TABLES = ("org", "project", "task")
SETUP = """
CREATE ROLE member;
CREATE TABLE org (id integer PRIMARY KEY);
CREATE TABLE project (id integer PRIMARY KEY, org_id integer REFERENCES org);
CREATE TABLE task (id integer PRIMARY KEY, project_id integer REFERENCES project);
CREATE TABLE owned (kind text, id integer);
CREATE TABLE log (n serial PRIMARY KEY, line text);
CREATE FUNCTION own() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
    AS 'BEGIN INSERT INTO owned VALUES (TG_TABLE_NAME, new.id); RETURN new; END';
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
    AS $$ BEGIN INSERT INTO log (line) VALUES (concat_ws(' ', TG_OP, TG_TABLE_NAME, TG_LEVEL)); RETURN NULL; END $$;
CREATE FUNCTION owns(what text, n integer) RETURNS boolean LANGUAGE plpgsql STABLE SECURITY DEFINER
    AS 'BEGIN RETURN EXISTS (SELECT FROM owned WHERE kind = what AND id = n); END';
GRANT ALL ON org, project, task, owned TO member;
ALTER TABLE project ENABLE ROW LEVEL SECURITY; ALTER TABLE task ENABLE ROW LEVEL SECURITY;
CREATE POLICY ours ON project USING (org_id IN (SELECT id FROM owned WHERE kind = 'org'));
CREATE POLICY ours ON task USING (owns('project', project_id));""" + "".join(
    f"""CREATE TRIGGER own AFTER INSERT ON {table} FOR EACH ROW EXECUTE FUNCTION own();
    CREATE TRIGGER each_row AFTER INSERT OR UPDATE OR DELETE ON {table} FOR EACH ROW EXECUTE FUNCTION note();
    CREATE TRIGGER last AFTER INSERT OR UPDATE OR DELETE ON {table} EXECUTE FUNCTION note();"""
    for table in TABLES
)
FIRST = "INSERT INTO org VALUES (9); INSERT INTO project VALUES (9, 9); INSERT INTO task VALUES (9, 9)"
SAME = {
    "children": (
        "insertOrg(rows: [{id: 1, project: [{id: 1, task: [{id: 1}, {id: 2}]}]}, {id: 2, project: {id: 2}}, {id: 3}])",
        (
            "INSERT INTO org VALUES (1), (2), (3); INSERT INTO project VALUES (1, 1), (2, 2);"
            "INSERT INTO task VALUES (1, 1), (2, 1)"
        ),
    ),
    "parents": (
        "insertTask(rows: [{id: 1, project: {id: 1, org: {id: 1}}}, {id: 2, projectId: 9}])",
        "INSERT INTO org VALUES (1); INSERT INTO project VALUES (1, 1); INSERT INTO task VALUES (1, 1), (2, 9)",
    ),
    "a new parent of an old row": (
        "updateProjectById(id: 9, set: {org: {insert: {id: 1}}})",
        "INSERT INTO org VALUES (1); UPDATE project SET org_id = 1 WHERE id = 9",
    ),
    "actions on children": (
        "updateProjectById(id: 9, set: {orgId: 9, task: {delete: {}, insert: [{id: 1}, {id: 2}]}})",
        "UPDATE project SET org_id = 9; DELETE FROM task; INSERT INTO task VALUES (1, 9), (2, 9)",
    ),
    "around an upsert": (
        "upsertProject(rows: {id: 1, org: {insert: {id: 1}}, task: {insert: {id: 1}}})",
        "INSERT INTO org VALUES (1); INSERT INTO project VALUES (1, 1); INSERT INTO task VALUES (1, 1)",
    ),
}


def state_after(work: Callable[[ProgramSession], object]) -> dict[str, object]:
    with phantomdb.open(":memory:") as db, db.session(role="member") as member:
        db.sql(SETUP + FIRST)
        work(member)
        return {table: db.sql(f"SELECT * FROM {table} ORDER BY 1").fetchall() for table in (*TABLES, "log")}


@pytest.mark.slow
@pytest.mark.parametrize("name", SAME)
def test_rows_and_triggers_are_those_of_the_statements(name: str) -> None:
    field, statements = SAME[name]

    def mutate(member: ProgramSession) -> None:
        assert member.graphql(f"mutation {{ {field} {{ id }} }}").errors is None

    assert state_after(mutate) == state_after(lambda member: member.sql(statements))


def test_a_refused_child_undoes_its_parent_and_the_triggers() -> None:
    def mutate(member: ProgramSession) -> None:
        member.sql("DELETE FROM owned")
        result = member.graphql("mutation { insertOrg(rows: {id: 1, project: {id: 1, task: {id: 9}}}) { id } }")
        assert result.errors and result.errors[0]["extensions"]["code"] == "unique_violation"

    assert state_after(mutate) == state_after(lambda _: None)


def test_without_triggers_new_rows_may_refer_to_each_other_in_a_circle() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TABLE team (id integer PRIMARY KEY, captain_id integer);
            CREATE TABLE player (id integer PRIMARY KEY, team_id integer REFERENCES team);
            ALTER TABLE team ADD FOREIGN KEY (captain_id) REFERENCES player""")
        result = db.graphql("mutation { insertTeam(rows: {id: 1, captainId: 7, player: {id: 7}}) { captain { id } } }")
        assert result.data == {"insertTeam": [{"captain": {"id": 7}}]}
