"""Messages from outside: what is not one is refused, whatever its bytes."""

from __future__ import annotations

from random import Random

import msgspec
import pytest

from phantomdb.cluster.log import Section
from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import Append, Gone, Heartbeat, Refusal, VoteRequest, decode, encode
from phantomdb.cluster.term_index import TermIndex

MEMBERS = Members((1, 2), (3,), (), 3)
MESSAGES = [
    VoteRequest(1, 2, 3, 4, 5, True),
    Heartbeat(1, 2, 3, 4, 5),
    Gone(1, 2, 3),
    Append(1, 2, 3, 4, 3, 9, 4, Section(5, 3, MEMBERS, 5), b"data"),
    Refusal(1, 2, 3, 4, ((3, 9), (1, 2))),
]


@pytest.mark.parametrize("message", MESSAGES, ids=lambda message: type(message).__name__)
def test_a_decoded_message_equals_the_encoded_one(message: Append) -> None:
    assert decode(encode(message)) == message


def test_damaged_messages_are_refused_or_whole() -> None:
    random = Random(1)
    refused = 0
    for _ in range(5000):
        data = bytearray(encode(random.choice(MESSAGES)))
        data[random.randrange(len(data))] = random.randrange(256)
        try:
            message = decode(bytes(data[: random.randint(1, len(data))] if random.random() < 0.3 else data))
        except (msgspec.DecodeError, UnicodeDecodeError):
            refused += 1
        else:
            assert min(message.sender, message.to, message.term) >= 0
    assert refused > 1000


def test_a_newer_version_may_add_fields() -> None:
    newer = msgspec.msgpack.encode([*msgspec.msgpack.decode(encode(Gone(1, 2, 3))), "new"])
    assert decode(newer) == Gone(1, 2, 3)


# ---- terms by sections ---------------------------------------------------------------------------


def make_index(*sections: tuple[int, int, int]) -> TermIndex:
    return TermIndex([Section(index, term, MEMBERS, last) for index, term, last in sections])


def test_the_term_index_knows_the_term_of_every_entry() -> None:
    term_index = make_index((0, 0, 0), (3, 1, 9), (11, 1, 20), (25, 4, 25))
    assert [term_index.has(*entry) for entry in ((0, 0), (9, 1), (20, 1), (25, 4))] == [True] * 4
    assert not any(term_index.has(*entry) for entry in ((10, 1), (20, 4), (25, 1), (26, 4), (3, 0)))
    assert [term_index.last_of(term) for term in range(6)] == [0, 20, None, None, 25, None]
    assert term_index.terms(9, 9) == ((4, 25), (1, 20), (0, 0)) and term_index.terms(3, 1) == ((1, 20),)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(300))
def test_the_term_index_finds_the_last_entry_that_two_logs_share(seed: int) -> None:
    """Against a comparison entry by entry. Leaders write logs as Raft does: each goes on from some log of before."""
    random = Random(seed)
    logs: list[list[tuple[int, int]]] = [[(0, 0)]]  # (index, term)
    for term in range(1, random.randint(2, 12)):
        log = list(random.choice(logs))
        log = log[: random.randint(1, len(log))]
        for _ in range(random.randint(1, 6)):
            log.append((log[-1][0] + random.randint(1, 3), term))
            logs.append(list(log))
    one, other = random.choice(logs), random.choice(logs)
    common = max(index for index, term in one if (index, term) in other)

    def index_of(log: list[tuple[int, int]]) -> TermIndex:
        terms = sorted({term for _, term in log})
        return make_index(
            *(
                (min(index for index, of in log if of == term), term, max(index for index, of in log if of == term))
                for term in terms
            )
        )

    assert index_of(one).shared(index_of(other).terms(99, 99)) == common
