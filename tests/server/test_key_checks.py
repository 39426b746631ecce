"""Checking a key is slow on purpose. Neither many clients nor guesses make others wait for long."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from phantomdb.core.errors import CorruptionError
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.admission import authentication
from phantomdb.server.admission.authentication import Authenticator
from tests.support.waiting import until


def test_a_key_is_checked_once(tmp_path: Path, pool: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(authentication, "CHECKS_MAX", 3)  # many clients with one key count as one
    key, checked, check = keys.add(tmp_path, "ada", Role.READER), [], keys.KeyRing.check
    ring = keys.KeyRing(tmp_path / keys.FILE_NAME)
    monkeypatch.setattr(ring, "check", lambda *arguments: checked.append(1) or check(*arguments))
    callers = Authenticator(ring)
    assert {caller.name for caller in pool.map(callers.by_key, [key] * 50)} == {"ada"}
    with pytest.raises(Unauthorized):
        callers.by_key(key[:-4] + "AAAA")
    assert len(checked) == 1


@pytest.mark.slow
def test_guesses_at_one_key_do_not_turn_another_away(
    tmp_path: Path, pool: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(authentication, "CHECKS_MAX", 3)
    wrong, other = keys.add(tmp_path, "ada", Role.READER)[:-1], keys.add(tmp_path, "bob", Role.WRITER)
    ring, goes_on = keys.KeyRing(tmp_path / keys.FILE_NAME), threading.Event()
    monkeypatch.setattr(ring, "check", lambda text, _: goes_on.wait() and text == other)
    callers = Authenticator(ring)
    try:
        guesses = [pool.submit(callers.by_key, wrong + last) for last in "BCD"]
        until(lambda: sum(map(len, callers._attempts.values())) == 3)
        with pytest.raises(Overloaded):
            callers.by_key(wrong + "F")
        right = pool.submit(callers.by_key, other)
        until(lambda: len(callers._attempts) == 2)
    finally:
        goes_on.set()
    assert right.result().name == "bob" and all(isinstance(guess.exception(), Unauthorized) for guess in guesses)


def test_a_damaged_file_fails_each_look_until_it_is_mended(tmp_path: Path) -> None:
    """Its keys may have been removed, so those that were read before must not serve again."""
    keys.add(tmp_path, "ann", Role.ADMIN)
    file = tmp_path / keys.FILE_NAME
    ring, whole = keys.KeyRing(file), file.read_bytes()
    (key,) = ring.all()
    file.write_bytes(whole[:-10])
    for _ in range(3):
        with pytest.raises(CorruptionError):
            ring.has(key)
    file.write_bytes(whole)
    assert ring.has(key)
