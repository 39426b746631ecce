"""/rows reads and edits with the caller's rights, and refuses what it cannot do exactly."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support import type_samples
from tests.support.server.grid import ALL_TYPES, Rows
from tests.support.server.served import served
from tests.support.server.tokens import key_file, token

pytestmark = pytest.mark.variants("sharded")
SETUP = """
CREATE ROLE member;
CREATE ROLE visitor;
CREATE TABLE wage (team text, n integer, owner text, amount integer, secret text, PRIMARY KEY (n, team));
INSERT INTO wage VALUES ('a', 1, 'ada', 10, 's'), ('a', 2, 'bob', 20, 's'), ('b', 1, 'eve', 30, 's');
GRANT SELECT (team, n, owner, amount), UPDATE (amount), DELETE, INSERT (team, n, owner) ON wage TO member;
GRANT SELECT (amount) ON wage TO visitor;
ALTER TABLE wage ENABLE ROW LEVEL SECURITY;
CREATE POLICY reads ON wage FOR SELECT USING (team = 'a');
CREATE POLICY writes ON wage TO member USING (owner = current_setting('request.jwt.claims')::jsonb ->> 'sub');
"""
ADA = {"PhantomDB-Role": "member", "PhantomDB-Claims": '{"sub": "ada"}'}


@pytest.fixture(scope="module")
def client():
    with served(SETUP + ALL_TYPES) as found:
        yield found


def test_a_role_reads_and_edits_what_its_grants_and_policies_allow(client):
    admin, ada = Rows(client, "wage"), Rows(client, "wage", ADA)
    grid = ada.read()
    assert [(one["name"], bool(one["read_only"])) for one in grid["columns"]] == [
        ("n", True),
        ("team", True),
        ("owner", True),
        ("amount", False),
    ]
    own, other = grid["rows"]
    assert ada.update(own, "amount", "10", "11")["now"]["rows"][0]["cells"] == ["1", "a", "ada", "11"]
    assert ada.update(own, "owner", "ada", "x")["code"] == "insufficient_privilege"
    assert ada.update(own, "secret", "s", "x")["code"] == "undefined_column", "a guess is not confirmed"
    assert "policy" in ada.update(other, "amount", "20", "0")["message"] and "policy" in ada.delete(other)["message"]
    unseen = admin.read(filter="team = 'b'")["rows"][0]
    assert ada.update(unseen, "amount", "30", "0")["now"]["rows"] == ada.delete(unseen)["now"]["rows"] == []
    assert ada.read(sort="secret")["code"] == ada.read(filter="secret = 's'")["code"] == "insufficient_privilege"
    assert not ada.send("insert", cells={"team": "c", "n": "1", "owner": "ada"})["conflict"]
    assert not ada.delete(ada.read(filter="team = 'c'")["rows"][0])["conflict"]
    assert client.rows("SELECT amount FROM wage ORDER BY 1") == [[11], [20], [30]]

    grid = Rows(client, "wage", {"PhantomDB-Role": "visitor"}).read(sort="amount", descending=True)
    assert [(row["key"], row["cells"]) for row in grid["rows"]] == [(None, ["20"]), (None, ["11"])]
    assert "may not read the key" in grid["columns"][0]["read_only"]
    reader = Rows(client, "wage", {"PhantomDB-Role": "reader"})
    assert reader.send("insert")["code"] == "insufficient_privilege"


def test_policies_hold_for_documents(client):
    client.sql("""CREATE SCHEMA desk; CREATE COLLECTION desk.note; GRANT USAGE ON SCHEMA desk TO member;
        INSERT INTO desk.note (_id, owner) VALUES (1, 'ada'), (2, 'bob'), (3, 'eve');
        GRANT SELECT, UPDATE, DELETE ON desk.note TO member; ALTER TABLE desk.note ENABLE ROW LEVEL SECURITY;
        CREATE POLICY reads ON desk.note FOR SELECT USING (owner <> 'eve');
        CREATE POLICY writes ON desk.note USING (owner = 'ada')""")
    ada = Rows(client, "note", ADA, schema="desk")
    own, other = ada.read()["rows"]
    assert ada.update(own, "n", None, "1")["now"]["rows"][0]["document"] == '{"_id":1,"owner":"ada","n":1}'
    assert ada.update(own, "n", "1", None)["now"]["rows"] == [own]
    for refusal in (
        ada.update(other, "n", None, "1"),
        ada.delete(other),
        ada.send("replace", key=other["key"], version=other["version"], document="{}"),
    ):
        assert refusal["code"] == "insufficient_privilege"


@pytest.mark.slow
@pytest.mark.heavy
def test_a_key_of_any_type_names_its_row(client):
    for number, (type_, samples) in enumerate(type_samples.SAMPLES.items()):
        client.sql(f"CREATE TABLE k{number} (k {type_} PRIMARY KEY, n int)")
        rows = Rows(client, f"k{number}")
        for sample in samples:
            assert "code" not in rows.send("insert", cells={"k": sample if isinstance(sample, str) else sample[0]})
        for row in rows.read()["rows"]:
            changed = rows.update(row, "n", None, "1")
            assert changed.get("conflict") is False, (type_, changed)
            assert changed["now"]["rows"][0]["cells"] == [row["cells"][0], "1"]


def test_of_concurrent_edits_of_one_cell_one_wins(client):
    client.sql("CREATE TABLE race (id integer PRIMARY KEY, n integer); INSERT INTO race VALUES (1, 0)")
    rows = Rows(client, "race")
    (row,) = rows.read()["rows"]
    with ThreadPoolExecutor(6) as pool:
        lost = list(pool.map(lambda n: rows.update(row, "n", "0", str(n))["conflict"], range(1, 7)))
    assert lost.count(False) == 1 and client.rows("SELECT n FROM race") == [[lost.index(False) + 1]]


def test_what_a_text_cannot_say_of_a_document_is_kept(client):
    client.sql("""CREATE COLLECTION mixed; INSERT INTO mixed (_id, day, at, n)
                  VALUES (1, date '2024-01-31', timestamptz '2024-01-31 01:02:03.456789Z', 1)""")
    before, rows = client.rows("SELECT day, at FROM mixed"), Rows(client, "mixed")
    (row,) = rows.update(rows.read()["rows"][0], "n", "1", "2")["now"]["rows"]
    assert client.rows("SELECT day, at FROM mixed") == before
    rows.send("replace", key=row["key"], version=row["version"], document=row["document"].replace('"n":2', '"n":3'))
    assert client.rows("SELECT day, at, pg_typeof(day)::text, n FROM mixed") == [[*before[0], "date", 3]]


def test_a_key_that_is_no_longer_the_key_names_no_row(client):
    client.sql("CREATE TABLE swap (a integer PRIMARY KEY, b integer); INSERT INTO swap VALUES (1, 2), (2, 1)")
    rows = Rows(client, "swap")
    row = rows.read()["rows"][0]
    client.sql("ALTER TABLE swap DROP CONSTRAINT swap_pkey; ALTER TABLE swap ADD PRIMARY KEY (b)")
    for key in (row["key"], "", "zz", "ff00", row["key"][:-2]):
        assert rows.update({"key": key}, "a", "2", "5")["code"] == "invalid_request"


@pytest.mark.parametrize(
    "condition",
    [
        "true; DELETE FROM wage",
        "true) UNION SELECT 1, 'x', 'x', 1, ('x'",
        "true UNION SELECT",
        "pg_terminate_backend(0)",
        "pg_advisory_lock(1) IS NULL",
        "EXISTS (SELECT FROM ts_stat('SELECT NULL::tsvector'))",
    ],
)
def test_a_condition_is_one_expression_that_only_reads(client, condition):
    assert Rows(client, "wage").read(filter=condition)["code"] in ("syntax_error", "read_only_transaction")


def test_a_file_has_all_rows_in_the_order_of_the_pages(client):
    body = {"table": "wage", "sort": "owner", "descending": True, "hidden": ["amount", "secret"], "limit": 1}
    answer = client.post("/rows/read", json=body | {"filter": "owner <> ';' -- note"}, headers={"Accept": "text/csv"})
    assert answer.text == "team,n,owner\nb,1,eve\na,2,bob\na,1,ada\n"


def test_infinite_dates_are_texts_in_answers(client):
    query = "SELECT 'infinity'::date a, '-infinity'::timestamp b, 'infinity'::timestamptz c, ARRAY['infinity'::date] d"
    wanted = ["infinity", "-infinity", "infinity", ["infinity"]]
    assert client.rows(query) == [wanted]
    line = client.post("/sql", json={"sql": query}, headers={"Accept": "application/x-ndjson"}).text
    assert list(json.loads(line).values()) == wanted


def test_users_do_not_reach_these_routes(tmp_path):
    with served(SETUP, jwt_keys=key_file(tmp_path), anonymous_role="visitor", keys_folder=str(tmp_path)) as client:
        for route in ("read", "frequent", "insert", "update", "replace", "delete"):
            for headers, status in (({}, 401), ({"Authorization": f"Bearer {token()}"}, 403)):
                assert client.post(f"/rows/{route}", json={"table": "wage"}, headers=headers).status_code == status
