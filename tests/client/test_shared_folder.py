"""A folder that several programs use: its server starts, is found, dies and is replaced."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
import threading
import venv
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import phantomdb
from phantomdb.client.errors import Unauthorized
from phantomdb.core.errors import DatabaseLocked, ForkedProcess, PhantomError, StorageError
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow

PROGRAM = """
import sys, phantomdb
with phantomdb.connect(sys.argv[1]) as db:
    db.sql("CREATE TABLE IF NOT EXISTS item (id integer)")
    with open(f"{sys.argv[1]}/LOCK") as lock:
        print(lock.read().strip(), flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    """On a path that is longer than a socket's name may be."""
    folder = tmp_path / ("long" * 30) / "shop"
    folder.parent.mkdir()
    yield folder
    until(lambda: not (folder / "node.sock").exists())  # the server ends by itself, and takes its socket away


def server_of(folder: Path) -> int:
    return int((folder / "LOCK").read_text())


def test_programs_that_start_at_one_instant_share_a_server(folder: Path) -> None:
    programs = [
        subprocess.Popen(
            [sys.executable, "-c", PROGRAM, str(folder)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        for _ in range(3)
    ]
    answers = [program.stdout.readline() for program in programs]
    for program in programs:
        program.communicate(timeout=120)
    assert [program.returncode for program in programs] == [0, 0, 0] and len(set(answers)) == 1


def test_the_started_server_is_no_child_of_the_connecting_program(folder: Path) -> None:
    """Else each that has ended would stay in the system's list until the program ends, too."""
    program = """
import os, sys, phantomdb
phantomdb.connect(sys.argv[1]).sql("SELECT 1")
try:
    os.waitpid(-1, os.WNOHANG)
except ChildProcessError:
    print("none")
"""
    found = subprocess.run([sys.executable, "-c", program, str(folder)], capture_output=True, text=True, check=True)
    assert found.stdout == "none\n"


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM])
def test_a_killed_server_is_replaced(folder: Path, how: signal.Signals) -> None:
    with phantomdb.connect(folder) as db:
        db.sql("CREATE TABLE item (id integer)")
        db.sql("INSERT INTO item VALUES (1)")
        os.kill(server_of(folder), how)
        db.sql("INSERT INTO item VALUES (2)")
        assert db.sql("SELECT id FROM item").fetchall() == [(1,), (2,)]


def test_a_killed_server_is_replaced_for_pymongos_client_too(folder: Path) -> None:
    with phantomdb.MongoClient(folder) as client:
        client.main.item.insert_one({"_id": 1})
        os.kill(server_of(folder), signal.SIGKILL)
        client.main.item.insert_one({"_id": 2})  # PyMongo sends it again by itself
        assert client.main.item.count_documents({}) == 2
        with phantomdb.connect(folder) as db:
            assert db.collection("item").find_one() == {"_id": 1}


def test_open_and_connect_lock_each_other_out_of_a_folder(folder: Path) -> None:
    with phantomdb.open(folder) as db:
        db.sql("CREATE TABLE item (id integer)")
        with pytest.raises(DatabaseLocked, match=f"pid {os.getpid()}"):
            phantomdb.connect(folder).sql("SELECT 1")
    with phantomdb.connect(folder) as shared:
        assert shared.sql("SELECT * FROM item").fetchall() == []
        with pytest.raises(DatabaseLocked, match="phantomdb.connect"):
            phantomdb.open(folder)


def in_child(work: Callable[[], object]) -> int:
    """The exit status of a process made by fork, which leaves as programs do: through all that is open."""
    child = os.fork()
    if not child:
        try:
            work()
            os._exit(0)
        except SystemExit:
            os._exit(7)
        finally:
            os._exit(1)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def test_a_child_has_connections_of_its_own(folder: Path) -> None:
    with phantomdb.connect(folder) as db:
        db.sql("CREATE TABLE item (id integer)")
        assert in_child(lambda: db.sql("INSERT INTO item VALUES (1)")) == 0
        assert db.sql("SELECT id FROM item").fetchall() == [(1,)]


def test_a_child_leaves_its_parents_transaction_alone(folder: Path) -> None:
    def leave() -> None:
        with pytest.raises(ForkedProcess):
            txn.sql("INSERT INTO item VALUES (3)")
        with txn, live:
            sys.exit()

    with phantomdb.connect(folder) as db, db.live("SELECT 1") as live:
        db.sql("CREATE TABLE item (id integer)")
        with db.transaction() as txn:
            txn.sql("INSERT INTO item VALUES (1)")
            assert in_child(leave) == 7
            txn.sql("INSERT INTO item VALUES (2)")
        assert db.sql("SELECT id FROM item ORDER BY id").fetchall() == [(1,), (2,)]
        assert live.next(PATIENCE_S) is not None


def test_a_killed_client_is_rolled_back_and_loses_its_locks(folder: Path) -> None:
    program = """
import sys, phantomdb
with phantomdb.connect(sys.argv[1]).transaction() as txn:
    txn.sql("UPDATE item SET id = 2")
    txn.sql("SELECT pg_advisory_lock(1)")
    print("there", flush=True)
    sys.stdin.read()
"""
    with phantomdb.connect(folder) as db:
        db.sql("CREATE TABLE item (id integer)")
        db.sql("INSERT INTO item VALUES (1)")
        with subprocess.Popen(
            [sys.executable, "-c", program, str(folder)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as process:
            assert process.stdout is not None and process.stdout.readline() == b"there\n"
            process.kill()
        with db.transaction() as txn:  # LockTimeout, if it still had them
            txn.sql("SELECT pg_advisory_xact_lock(1)")
            assert txn.sql("SELECT id FROM item FOR UPDATE").fetchall() == [(1,)]


def is_free(folder: Path) -> bool:
    return not (folder / "LOCK").read_text() and not (folder / "node.sock").exists()


def close_awaited(folder: Path) -> None:
    async def work() -> None:
        async with phantomdb.aio.connect(folder) as db:
            await db.sql("SELECT 1")

    asyncio.run(work())


def close_pymongo(folder: Path) -> None:
    with phantomdb.MongoClient(folder) as client:
        client.main.item.insert_one({})


def end_program(folder: Path) -> None:
    program = "import sys, phantomdb; db = phantomdb.connect(sys.argv[1]); db.kv.put(b'a', b'1')"
    subprocess.run([sys.executable, "-c", program, folder], check=True)


@pytest.mark.parametrize(
    "use",
    [
        lambda folder: phantomdb.connect(folder).close(),
        close_awaited,
        close_pymongo,
        lambda folder: phantomdb.dbapi.connect(folder, shared=True).close(),
        end_program,
        lambda folder: phantomdb.MongoClient(folder, connect=False).close(),
    ],
)
def test_the_last_program_leaves_the_folder_free(folder: Path, use: Callable[[Path], None]) -> None:
    use(folder)
    assert is_free(folder)


def test_the_server_stays_for_others_and_comes_back_without_a_new_process(folder: Path) -> None:
    with phantomdb.connect(folder) as db:
        server = server_of(folder)
        db.sql("CREATE TEMPORARY TABLE mine (id integer)")
        phantomdb.connect(folder).close()
        assert db.sql("SELECT * FROM mine").fetchall() == []
    with phantomdb.open(folder) as own:
        own.kv.put(b"a", b"1")
    with phantomdb.connect(folder) as db:
        assert (server_of(folder), db.kv.get(b"a")) == (server, b"1")


@pytest.mark.parametrize("read_only", [False, True])
def test_open_waits_for_the_server_of_a_killed_program(folder: Path, read_only: bool) -> None:
    program = "import os, sys, phantomdb; db = phantomdb.connect(sys.argv[1]); db.kv.put(b'a', b'1'); os._exit(0)"
    subprocess.run([sys.executable, "-c", program, folder], check=True)
    with phantomdb.open(folder, read_only=read_only) as db:
        assert db.kv.get(b"a") == b"1"


def test_concurrent_connects_and_disconnects_lose_no_write(folder: Path) -> None:
    def work(name: int) -> None:
        for number in range(10):
            with phantomdb.connect(folder) as db:
                db.kv.put(bytes([name, number]), b"")

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(work, range(3)))
    with phantomdb.open(folder) as db:
        assert len(list(db.kv.scan())) == 30


@pytest.mark.parametrize("how", [shutil.rmtree, lambda folder: folder.rename(folder.with_name("old"))])
def test_a_connected_program_goes_on_with_a_restored_folder(folder: Path, how: Callable[[Path], object]) -> None:
    with phantomdb.connect(folder) as db:
        db.kv.put(b"a", b"saved")
        db.checkpoint(folder.with_name("backup"))
        db.kv.put(b"a", b"later")
        with open(folder / "LOCK") as lock:
            how(folder)
            until(lambda: not os.pread(lock.fileno(), 64, 0))
        with pytest.raises(PhantomError):
            db.kv.get(b"a")
        assert not folder.exists()
        shutil.copytree(folder.with_name("backup"), folder)
        assert db.kv.get(b"a") == b"saved"


def test_the_server_adds_no_file_to_a_folder_that_is_being_removed(folder: Path) -> None:
    """The removal would fail, since the folder is not empty at its end."""
    with phantomdb.connect(folder) as db, open(folder / "LOCK") as lock:
        db.sql("CREATE TABLE item (id serial PRIMARY KEY); INSERT INTO item DEFAULT VALUES")
        names = set(os.listdir(folder))
        os.unlink(folder / "node.sock")  # a removal may begin with any file
        until(lambda: not os.pread(lock.fileno(), 64, 0))
        assert set(os.listdir(folder)) <= names
    with phantomdb.open(folder) as db:  # it was not removed after all
        assert db.sql("SELECT id FROM item").fetchall() == [(1,)]


def test_the_server_does_not_outlive_its_installation(folder: Path, tmp_path: Path) -> None:
    shutil.copytree(Path(phantomdb.__file__).parent, tmp_path / "release" / "phantomdb")
    with subprocess.Popen(
        [sys.executable, "-c", PROGRAM, folder], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=tmp_path / "release"
    ) as old:
        assert old.stdout is not None
        server = int(old.stdout.readline())
        with phantomdb.connect(folder) as db:
            old.communicate(timeout=120)
            shutil.rmtree(tmp_path / "release")
            assert db.collection("note").insert_one({"_id": 1}).inserted_id == 1
            assert server_of(folder) != server


def test_the_server_starts_beside_an_old_backport(folder: Path, tmp_path: Path) -> None:
    venv.create(tmp_path / "env", symlinks=True)
    packages = Path(sysconfig.get_path("purelib", vars={"base": tmp_path / "env"}))
    (packages / "phantomdb").symlink_to(Path(phantomdb.__file__).parent)
    (packages / "needed.pth").write_text(sysconfig.get_path("purelib"))
    (packages / "typing.py").write_text("raise AttributeError('for Python 3.4')")
    subprocess.run([tmp_path / "env" / "bin" / "python", "-I", "-c", PROGRAM, folder], input=b"", check=True)


@pytest.mark.usefixtures("ctrl_c")
def test_ctrl_c_does_not_end_a_subscription(folder: Path) -> None:
    with phantomdb.connect(folder) as db:
        db.sql("CREATE TABLE item (id integer)")
        with db.live("SELECT id FROM item") as live, db.changes() as changes, db.watch() as keys:
            assert live.next(PATIENCE_S).rows == []
            for subscription in (live, changes, keys):
                timer = threading.Timer(0.2, os.kill, (os.getpid(), signal.SIGINT))
                with pytest.raises(KeyboardInterrupt):
                    timer.start()
                    subscription.next()
                timer.join()
            db.sql("INSERT INTO item VALUES (1)")
            db.kv.put(b"a", b"1")
            assert live.next(PATIENCE_S).rows == [(1,)]
            assert [change.new for change in changes.next(PATIENCE_S).changes] == [(1,)]
            assert [change.key for change in keys.next(PATIENCE_S).changes] == [b"a"]


def test_connect_suggests_a_port_when_it_cannot_make_its_socket(tmp_path: Path) -> None:
    (tmp_path / "node.sock").mkdir()  # as on a file system that has none
    with pytest.raises(StorageError, match="phantomdb serve --node-port"):
        phantomdb.connect(tmp_path)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can be somebody else")
def test_another_user_is_not_let_in() -> None:
    def as_nobody() -> None:
        os.setgid(65534)
        os.setuid(65534)
        with pytest.raises(Unauthorized, match="another user"):
            phantomdb.connect(f"{place}/shop")

    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as place:
        os.chmod(place, 0o755)
        with phantomdb.connect(f"{place}/shop"):
            assert in_child(as_nobody) == 0
