"""ADBC's driver for Flight SQL: queries, parameters, updates, ingestion, transactions, metadata, and the process."""

from __future__ import annotations

import datetime
import subprocess
import sys
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from unittest.mock import Mock

import httpx
import pyarrow as pa
import pytest
from adbc_driver_flightsql import dbapi
from pyarrow import flight

from phantomdb.errors import InvalidArgument
from phantomdb.frontends.flight import messages
from phantomdb.frontends.flight.port import FlightPort
from phantomdb.query.plugins import frontend
from phantomdb.server.rpc import RpcServer
from tests.support.server.flight import adbc
from tests.support.server.protocols import Flight, Server, code_of
from tests.support.server.served import serving
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow


def test_values_of_each_type_are_inserted_and_selected_unchanged(server: Server) -> None:
    row = (
        1,
        2.5,
        "ä'",
        b"\0",
        True,
        Decimal("1.50"),
        datetime.date(2020, 2, 29),
        [1, None],
        datetime.datetime(2020, 1, 1, 1, 1, 1, 5, datetime.UTC),
        '{"a": 1}',
        None,
    )
    with adbc(server.flight, server.keys["admin"]) as (_, cursor):
        cursor.execute(
            "CREATE TABLE every (i integer PRIMARY KEY, f float8, t text, b bytea, o boolean, "
            "n numeric(9, 2), d date, a integer[], m timestamptz, j jsonb, u uuid)"
        )
        cursor.execute(f"INSERT INTO every VALUES ({', '.join('?' * len(row))})", row)
        assert cursor.rowcount == 1
        assert cursor.execute("SELECT * FROM every WHERE i = $1", [1]).fetchall() == [row]
        assert cursor.execute("SELECT * FROM every WHERE i = $1", [2]).fetchall() == []
        assert cursor.execute("DELETE FROM every RETURNING t").fetchall() == [("ä'",)]
        assert cursor.adbc_execute_schema("SELECT i, n FROM every").types == [pa.int32(), pa.decimal128(9, 2)]


def test_numerics_without_a_precision_are_exact_or_refused(server: Server) -> None:
    server.db.sql(
        "CREATE TABLE free (id integer PRIMARY KEY, n numeric); "
        "INSERT INTO free VALUES (1, 0.66666666666666666666), (2, 1e25)"
    )
    with adbc(server.flight, server.keys["reader"]) as (_, cursor):
        found = cursor.execute("SELECT round(n, 18), n - n + 0.5 FROM free WHERE id = 1").fetchall()
        assert found == [(Decimal("0.666666666666666667"), Decimal("0.5"))]
        for query in ("n FROM free WHERE id = 1", "n FROM free WHERE id = 2", "1 / 3.0", "ARRAY[1 / 3.0]"):
            with pytest.raises(Exception, match="numeric_too_wide"):
                cursor.execute(f"SELECT {query}").fetchall()


def test_an_infinite_date_is_refused(server: Server) -> None:
    with adbc(server.flight, server.keys["reader"]) as (_, cursor), pytest.raises(Exception, match="infinite date"):
        cursor.execute("SELECT date 'infinity'").fetchall()


def test_many_rows_of_parameters_are_all_or_nothing(server: Server) -> None:
    with adbc(server.flight, server.keys["writer"]) as (_, cursor):
        cursor.executemany("INSERT INTO item VALUES (?, ?)", [(2, "two"), (3, None)])
        assert cursor.rowcount == 2
        with pytest.raises(dbapi.Error, match="23505"):
            cursor.executemany("INSERT INTO item VALUES (?, ?)", [(4, "four"), (2, "again")])
    assert server.db.sql("SELECT count(*) FROM item").scalar() == 3


def test_a_query_with_effects_runs_once_even_if_it_is_not_read(server: Server) -> None:
    client = server.client(Flight)
    tickets = client.tickets("SELECT nextval('item_id_seq')")
    assert server.db.sql("SELECT nextval('item_id_seq')").scalar() == 3 and client.rows(*tickets) == [(2,)]


def test_ingestion_creates_appends_and_replaces(server: Server) -> None:
    data = pa.table({"n": [1, 2]})
    with adbc(server.flight, server.keys["admin"]) as (_, cursor):
        with pytest.raises(dbapi.Error, match="undefined_table"):
            cursor.adbc_ingest("New", data, "append")
        assert cursor.adbc_ingest("New", data) == cursor.adbc_ingest("New", data, "create_append") == 2
        with pytest.raises(dbapi.Error, match="duplicate_table"):
            cursor.adbc_ingest("New", data)
        assert len(server.db.sql('TABLE "New"')) == 4
        with pytest.raises(dbapi.Error):
            cursor.adbc_ingest("New", pa.table([[1], [2]], ["twice", "twice"]), "replace")
        assert len(server.db.sql('TABLE "New"')) == 4
        cursor.adbc_ingest("New", pa.table({"t": ["x"]}), "replace")
        assert server.db.sql('TABLE "New"').dicts() == [{"t": "x"}]
    for role in ("reader", "writer"):
        with adbc(server.flight, server.keys[role]) as (_, cursor), pytest.raises(dbapi.Error, match="42501"):
            cursor.adbc_ingest("other", data)


def test_an_upload_that_breaks_off_or_is_too_large_adds_nothing(serve: Callable[..., Server]) -> None:
    server = serve(file_bytes_max=10_000)
    batch = pa.record_batch({"name": ["x" * 3000]})

    def failing() -> object:
        yield batch
        raise ZeroDivisionError

    with adbc(server.flight, server.keys["writer"]) as (_, cursor):
        for batches in (failing(), [batch] * 4):
            with pytest.raises(dbapi.Error):
                cursor.adbc_ingest("item", pa.RecordBatchReader.from_batches(batch.schema, batches), "append")
        cursor.adbc_ingest("item", batch, "append")
    assert server.db.sql("SELECT count(*) FROM item").scalar() == 2


@pytest.fixture(params=["", "BeginTransaction", "EndTransaction", "BeginTransaction EndTransaction"])
def missed_tokens(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """The driver does not get the tokens of these actions, as happens to it now and then."""
    do_action = FlightPort.do_action

    def without_token(port: FlightPort, context: flight.ServerCallContext, action: flight.Action) -> list[bytes]:
        if action.type in request.param.split():
            context = Mock(wraps=context, add_header=Mock())
        return do_action(port, context, action)

    monkeypatch.setattr(FlightPort, "do_action", without_token)


@pytest.mark.heavy
@pytest.mark.usefixtures("missed_tokens")
def test_a_first_ingestion_is_rolled_back_and_autocommit_follows(server: Server) -> None:
    with adbc(server.flight, server.keys["writer"], autocommit=False) as (connection, cursor):
        cursor.adbc_ingest("item", pa.table({"name": ["undone"]}), "append")
        connection.rollback()
        cursor.execute("INSERT INTO item (name) VALUES (?)", ["a"])
        connection.adbc_connection.set_autocommit(True)
        cursor.execute("INSERT INTO item (name) VALUES (?)", ["b"])  # prepared in the transaction
        cursor.adbc_ingest("item", pa.table({"name": ["c"]}), "append")
        assert server.db.sql("SELECT string_agg(name, '' ORDER BY id) FROM item").scalar() == "oneabc"


@pytest.mark.heavy
@pytest.mark.usefixtures("missed_tokens")
def test_statements_and_ingestions_commit_and_roll_back_together(server: Server) -> None:
    with adbc(server.flight, server.keys["writer"], autocommit=False) as (connection, cursor):
        for name, end in (("a", connection.commit), ("b", connection.rollback), ("c", connection.commit)):
            cursor.execute("INSERT INTO item (name) VALUES (?)", [name])  # prepared in the first transaction
            with connection.cursor() as other:
                other.adbc_ingest("item", pa.table({"name": [name]}), "append")
                assert other.execute("SELECT count(*) FROM item WHERE name = ?", [name]).fetchone() == (2,)
            assert not server.db.sql("SELECT * FROM item WHERE name = ?", [name])
            end()
        with pytest.raises(dbapi.Error, match="division"):
            cursor.execute("UPDATE item SET id = id / 0")
        with pytest.raises(dbapi.Error, match=r"failed earlier.*division"):
            cursor.execute("SELECT 1")
        connection.rollback()
        cursor.execute("DELETE FROM item")
    until(lambda: not server.figure("transactions_open"))
    assert server.db.sql("SELECT string_agg(name, '' ORDER BY id) FROM item").scalar() == "oneaacc"


def test_a_failed_transaction_does_not_seem_to_commit(server: Server) -> None:
    client = server.client(Flight)
    client.begin()
    assert [code_of(client.insert, "none"), code_of(client.commit)] == ["undefined_table", "transaction_aborted"]


def test_nothing_commits_by_itself_after_a_transaction_has_expired(server: Server) -> None:
    with adbc(server.flight, server.keys["writer"], autocommit=False, lease_s=0.1) as (connection, cursor):
        cursor.adbc_ingest("item", pa.table({"name": ["x"]}), "append")
        until(lambda: not server.figure("transactions_open"))
        with pytest.raises(dbapi.Error, match="transaction_lost"):
            cursor.adbc_ingest("item", pa.table({"name": ["x"]}), "append")
        connection.rollback()
    assert server.db.sql("SELECT count(*) FROM item").scalar() == 1


def test_commit_is_refused_for_another_key_or_a_wrong_row_count(server: Server) -> None:
    own, other = server.client(Flight), server.client(Flight, "admin")
    own.begin()
    own.insert()
    other.transaction = own.transaction
    with pytest.raises(Exception, match="transaction_lost"):
        other.commit()
    own.headers[messages.ROWS] = "1"
    with pytest.raises(Exception, match="invalid_transaction_state"):
        own.commit()
    assert server.db.sql("SELECT count(*) FROM item").scalar() == 1


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("SET timezone = 'UTC'", "feature_not_supported"),
        ("CREATE TEMP TABLE t (n int)", "feature_not_supported"),
        ("BEGIN", "invalid_transaction_state"),
        ("SELECT nothing", "undefined_column"),
        ("SELEC", "42601"),
        (f"SELECT '{'ü' * 9000}'::int", "22P02"),
    ],
    ids=lambda text: text[:12],
)
def test_refusals_have_a_code_and_no_traceback(server: Server, text: str, code: str) -> None:
    with adbc(server.flight, server.keys["admin"]) as (_, cursor), pytest.raises(dbapi.Error, match=code) as error:
        cursor.execute(text).fetchall()
    assert "Traceback" not in str(error.value)


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("command", "code"),
    [
        (b"", "invalid_argument"),
        (b"SELECT 1", "invalid_argument"),
        (b"\xff" * 20, "invalid_argument"),
        (messages.pack("CommandStatementQuery", query="ab").replace(b"ab", b"\xff\xfe"), "invalid_argument"),
        (messages.pack("CommandPreparedStatementQuery", prepared_statement_handle=b"x"), "invalid_argument"),
        (messages.pack("CommandStatementUpdate", query="SELECT 1"), "invalid_argument"),
        (messages.pack("CommandGetCatalogs").replace(b"Catalogs", b"Xdbcinfo"), "feature_not_supported"),
    ],
)
def test_unknown_commands_are_refused(server: Server, command: bytes, code: str) -> None:
    client = server.client(Flight)
    with pytest.raises(Exception, match=code), client.call() as options:
        client.connection.get_flight_info(flight.FlightDescriptor.for_command(command), options)


def test_metadata_describes_tables_and_keys(server: Server) -> None:
    server.db.sql(
        "CREATE TABLE entry (id integer, account integer REFERENCES account ON DELETE CASCADE, "
        "PRIMARY KEY (account, id))"
    )
    with adbc(server.flight, server.keys["reader"]) as (connection, _):
        assert connection.adbc_get_info()["vendor_name"] == "PhantomDB"
        assert "VIEW" in connection.adbc_get_table_types()
        schema = connection.adbc_get_table_schema("item")
        assert [(field.name, field.nullable) for field in schema] == [("id", False), ("name", True)]
        objects = connection.adbc_get_objects(db_schema_filter="pub%", table_name_filter="en%")
        (catalog,) = objects.read_all().to_pylist()
        ((table,),) = [schema["db_schema_tables"] for schema in catalog["catalog_db_schemas"]]
        assert (catalog["catalog_name"], table["table_name"], len(table["table_columns"])) == ("main", "entry", 2)
    client = server.client(Flight, "reader")

    def rows(name: str, **fields: str) -> list[tuple[object, ...]]:
        return client.rows(client.info(name, **fields).endpoints[0].ticket)

    assert [row[3:5] for row in rows("CommandGetPrimaryKeys", table="entry")] == [("account", 1), ("id", 2)]
    key = (
        "main",
        "public",
        "account",
        "id",
        "main",
        "public",
        "entry",
        "account",
        1,
        "entry_account_fkey",
        "account_pkey",
        3,
        0,
    )
    assert rows("CommandGetImportedKeys", table="entry") == rows("CommandGetExportedKeys", table="account") == [key]
    assert rows("CommandGetCrossReference", pk_table="account", fk_table="entry") == [key]
    assert rows("CommandGetImportedKeys", table="account") == []


def test_a_client_gets_the_database_that_it_names(server: Server) -> None:
    server.db.sql("CREATE DATABASE other")
    with adbc(server.flight, server.keys["reader"], database="other") as (_, cursor):
        assert cursor.execute("SELECT current_database()").fetchone() == ("other",)
    with (
        pytest.raises(dbapi.Error, match="3D000"),
        adbc(server.flight, server.keys["reader"], database="none") as (_, cursor),
    ):
        cursor.execute("SELECT 1")


@pytest.mark.heavy
def test_serve_speaks_tls_and_ends_although_a_client_does_not_read(tmp_path: Path) -> None:
    certificate, key = tmp_path / "certificate.pem", tmp_path / "key.pem"
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
            "-keyout",
            key,
            "-out",
            certificate,
            "-subj",
            "/CN=test",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
        ],
        check=True,
        capture_output=True,
    )
    with serving(
        tmp_path / "db",
        "--flight-port",
        "0",
        "--certificate",
        certificate,
        "--certificate-key",
        key,
        "--shutdown-timeout-s",
        "1",
    ) as (process, _):
        url = process.stdout.readline().split()[-1]
        assert url.startswith("grpc+tls://127.0.0.1:")
        with flight.connect(url, tls_root_certs=certificate.read_bytes()) as connection:
            info = connection.get_flight_info(
                flight.FlightDescriptor.for_command(
                    messages.pack(
                        "CommandStatementQuery",
                        query="SELECT n, repeat('x', 999) FROM generate_series(1, 1000000000) n",
                    )
                )
            )
            stream = connection.do_get(info.endpoints[0].ticket)
            assert stream.read_chunk().data["n"][0].as_py() == 1
            process.terminate()
            assert process.wait(PATIENCE_S) == 0
            with pytest.raises(flight.FlightError):
                stream.read_all()


def test_the_port_needs_its_extra(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "google.protobuf", None)
    with pytest.raises(InvalidArgument, match=r"--flight-port .* 'phantomdb\[flight\]'"):
        RpcServer(frontend("flight"), "127.0.0.1", 0)


def test_a_server_without_the_port_loads_nothing_of_it(tmp_path: Path) -> None:
    absent = "import sys; sys.modules.update(dict.fromkeys(['pyarrow.flight', 'google.protobuf', 'pyspark']))"
    with serving(tmp_path, "--node-port", "0", before=absent) as (_, url):
        assert httpx.post(f"{url}/sql", json={"sql": "SELECT 1"}, timeout=PATIENCE_S).json()["rows"] == [[1]]
