"""PostgreSQL on a socket in a temporary folder: nobody else can reach it, and nothing of it stays."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import psycopg

from phantomdb.server.listening import reserve
from tests.support.installing import from_conda_forge
from tests.support.needs import missing, need

_DEBIAN = Path("/usr/lib/postgresql")
# texts are sorted by code point, as ours are, and have upper and lower case beyond ASCII
_LOCALE = "C.UTF-8"
_INITDB = ["--auth=trust", "--encoding=UTF8", "--no-sync"]
_SETTINGS = {
    "listen_addresses": "",
    "fsync": "off",
    "timezone": "UTC",
    "log_min_messages": "fatal",
    "jit": "off",
    "max_connections": "10",
    "shared_buffers": "16MB",
}


def folder_of_programs() -> Path | None:
    """Debian keeps them out of PATH, a folder for each version: the newest."""
    folders = sorted(_DEBIAN.glob("*/bin"), key=lambda folder: float(folder.parent.name), reverse=True)
    if found := shutil.which("initdb"):
        folders.append(Path(found).resolve().parent)
    return next((folder for folder in folders if (folder / "initdb").exists() and (folder / "postgres").exists()), None)


def needed_programs() -> Path:
    """folder_of_programs() for a test."""
    need("postgresql")
    return folder_of_programs() or missing("PostgreSQL's server beside its initdb")


def folder_with_pgvector() -> Path | None:
    """The programs of conda-forge's PostgreSQL, since Debian 12 has no pgvector. None: micromamba is missing."""
    return from_conda_forge("pgvector", "postgresql=18", "pgvector=0.8.1")


class PostgresServer:
    """Runs until stop(). `has_port`: it listens on 127.0.0.1, too, for clients that know no sockets in folders."""

    def __init__(
        self,
        programs: Path,
        *,
        has_port: bool = False,
        superuser: str = "judge",
        locale: str = _LOCALE,
        settings: dict[str, str] | None = None,
    ) -> None:
        self.programs, self.port, self._superuser = programs, 5432, superuser
        chosen = _SETTINGS | (settings or {})
        reserved = reserve("127.0.0.1")  # or another test may get the port while initdb runs
        if has_port:
            self.port = reserved.getsockname()[1]
            chosen |= {"listen_addresses": "127.0.0.1", "port": str(self.port)}
        self.folder = tempfile.mkdtemp(prefix="judge-")  # short: a socket's path has 107 bytes
        # it refuses to run as root
        self._user: dict[str, Any] = {}
        if os.geteuid() == 0:
            nobody = pwd.getpwnam("nobody")
            os.chown(self.folder, nobody.pw_uid, nobody.pw_gid)
            self._user = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
        try:
            self._run("initdb", *_INITDB, f"--username={superuser}", f"--locale={locale}")
            options = " ".join(f"-c {name}='{value}'" for name, value in chosen.items())
            self._run(
                "pg_ctl",
                "start",
                "--wait",
                "--silent",
                f"--log={self.folder}/log",
                f"--options=-k {self.folder} {options}",
            )
        except BaseException:
            shutil.rmtree(self.folder, ignore_errors=True)
            raise
        finally:
            reserved.close()

    def _run(self, program: str, *arguments: str) -> None:
        done = subprocess.run(
            [self.programs / program, "-D", f"{self.folder}/data", *arguments],
            cwd=self.folder,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
            check=False,
            **self._user,
        )
        if done.returncode:
            log = Path(self.folder, "log")
            raise RuntimeError(f"{program}: {done.stderr}{log.read_text() if log.exists() else ''}")

    def connect(self) -> psycopg.Connection[Any]:
        return psycopg.connect(
            host=self.folder, port=self.port, user=self._superuser, dbname="postgres", autocommit=True
        )

    def stop(self) -> None:
        self._run("pg_ctl", "stop", "--mode=immediate", "--silent")
        shutil.rmtree(self.folder, ignore_errors=True)
