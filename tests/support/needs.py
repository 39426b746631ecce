"""What tests need beyond Python's packages. A test has the marker `needs("java")`; a fixture calls `need("java")`.

A missing need skips the test, and fails it in CI and in the soak. `python3 tests/support/needs.py` prints the Debian
packages that CI lacks, and with `soak` those that the soak lacks. That works before anything is installed.
"""

from __future__ import annotations

import os
import shutil
import sys
from glob import glob
from typing import NamedTuple, NoReturn


class Need(NamedTuple):
    files: str = ""  # programs on PATH or absolute patterns; `|` stands between alternatives
    debian: str = ""
    is_in_ci: bool = True

    def is_met(self) -> bool:
        return all(
            any(glob(name) if name.startswith("/") else shutil.which(name) for name in names.split("|"))
            for names in self.files.split()
        )


NEEDS = {
    "chromium": Need("chromium chromedriver", "chromium chromium-driver"),
    "git": Need("git", "git"),
    "java": Need("javac", "default-jdk-headless"),
    "jdbc": Need("/usr/share/java/postgresql.jar", "libpostgresql-jdbc-java"),
    "mongodb-java": Need("/usr/share/java/mongodb-driver.jar", "libmongodb-java"),
    "namespaces": Need("unshare nsenter ip tc nft", "util-linux iproute2 nftables"),
    "node": Need("node npm", "nodejs npm"),
    "openssl": Need("openssl", "openssl"),
    "pg-activity": Need("pg_activity", "pg-activity"),
    "pgloader": Need("pgloader", "pgloader"),
    "postgres-exporter": Need("prometheus-postgres-exporter", "prometheus-postgres-exporter"),
    "postgresql": Need("/usr/lib/postgresql/*/bin/initdb|initdb psql", "postgresql"),
    "redis-cli": Need("redis-cli", "redis-tools"),
    "sqlite3": Need("sqlite3", "sqlite3"),
    "clang": Need("clang /usr/lib*/clang/*/lib/*/libclang_rt.asan*", "clang libclang-rt-dev", is_in_ci=False),
    "dictionary": Need("/usr/share/dictd/gcide.dict.dz", "dict-gcide", is_in_ci=False),
    "etcd": Need(
        "etcd go /usr/share/gocode/src/go.etcd.io", "etcd-server golang-go golang-etcd-server-dev", is_in_ci=False
    ),
    "firefox": Need("firefox-esr|firefox", "firefox-esr", is_in_ci=False),  # geckodriver comes from conda-forge
    "qemu": Need("qemu-aarch64 qemu-x86_64", "qemu-user", is_in_ci=False),
    "ruby": Need("ruby", "ruby ruby-activerecord ruby-pg", is_in_ci=False),
    "valgrind": Need("valgrind", "valgrind", is_in_ci=False),
    # What a fresh clone must first compile for minutes, or install without a lock file, or only `make soak` installs.
    "installation": Need(is_in_ci=False),
}
beyond_ci: set[str] = set()  # the needs of this process's tests that keep them out of CI's rotation


def need(*names: str) -> None:
    for name in names:
        if not NEEDS[name].is_in_ci:
            beyond_ci.add(name)
        if not NEEDS[name].is_met():
            missing(f"{name} (on Debian: apt-get install {NEEDS[name].debian})")


def missing(what: str) -> NoReturn:
    import pytest

    if os.environ.get("CI"):
        pytest.fail(f"needs {what}", pytrace=False)
    pytest.skip(f"needs {what}")


if __name__ == "__main__":
    print(*(one.debian for one in NEEDS.values() if (one.is_in_ci or "soak" in sys.argv) and not one.is_met()))
