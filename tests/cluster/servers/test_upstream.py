"""The connections on which requests are passed on, against a server that plays a script."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import closing, suppress
from pathlib import Path

import pytest

from phantomdb.server.upstream import UNREAD_BYTES_MAX, Upstream, Upstreams
from tests.support.certificates import certificate_in

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
Send = Callable[..., Awaitable[Upstream]]


def play(answer: bytes, client: Callable[[Send], Awaitable[None]], *, hangs_up: bool = False) -> list[bytes]:
    """Gives each request of the client this answer. Returns what has come on each connection."""
    received: list[bytes] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        number = len(received)
        received.append(b"")
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError):
            while not (hangs_up and received[number]):
                received[number] += await reader.readuntil(b"\r\n0\r\n\r\n")
                writer.write(answer)

    async def body() -> AsyncIterator[bytes]:
        for part in (b"one", b"", b"x" * 16):
            yield part

    async def run() -> None:
        async def send(method: str = "POST") -> Upstream:
            upstream = await upstreams.take(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
            await upstream.send(method, b"/sql", [(b"host", b"named")], body())
            return upstream

        async with asyncio.timeout(60), await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            with closing(Upstreams(ssl.create_default_context)) as upstreams:
                await client(send)
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})

    asyncio.run(run())
    return received


async def parts_of(upstream: Upstream) -> list[bytes]:
    try:
        assert (await upstream.head())[0] == 200
        parts, has_more = [], True
        while has_more:
            part, has_more = await upstream.read()
            parts.append(part)
        return parts
    finally:
        upstream.release()


async def twice(send: Send) -> None:
    assert [b"".join(await parts_of(await send())) for _ in range(2)] == [b"ok"] * 2


@pytest.mark.parametrize(
    "answer",
    [
        OK,
        b"HTTP/1.1 100 Continue\r\n\r\n" + OK,
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n",
    ],
)
def test_requests_share_a_connection(answer: bytes) -> None:
    head = b"POST /sql HTTP/1.1\r\nhost: named\r\ntransfer-encoding: chunked\r\n\r\n"
    assert play(answer, twice) == [(head + b"3\r\none\r\n10\r\n" + b"x" * 16 + b"\r\n0\r\n\r\n") * 2]


def test_a_connection_that_is_to_be_closed_is_not_used_again() -> None:
    assert len(play(OK.replace(b"OK\r\n", b"OK\r\nConnection: close\r\n"), twice)) == 2


def test_the_answer_to_an_abandoned_request_reaches_no_other() -> None:
    async def client(send: Send) -> None:
        (abandoned := await send()).release()
        assert await parts_of(other := await send()) == [b"ok"]
        assert other is not abandoned

    play(OK, client)


def test_head_waits_for_no_body() -> None:
    async def client(send: Send) -> None:
        assert [await parts_of(await send("HEAD")) for _ in range(2)] == [[b""]] * 2

    play(OK.removesuffix(b"ok"), client)


@pytest.mark.parametrize("answer", [b"", OK[:20], OK[:-1], b"no HTTP"])
def test_an_answer_that_is_cut_short_is_an_error(answer: bytes) -> None:
    async def client(send: Send) -> None:
        with pytest.raises(ConnectionResetError):
            await parts_of(await send())

    play(answer, client, hangs_up=True)


def test_a_large_answer_waits_for_its_reader() -> None:
    async def client(send: Send) -> None:
        upstream = await send()
        for _ in range(1000):
            await asyncio.sleep(0)
        sizes = list(map(len, await parts_of(upstream)))
        assert sum(sizes) == size and max(sizes) <= 2 * UNREAD_BYTES_MAX

    size = 20 * UNREAD_BYTES_MAX
    play(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (size, bytes(size)), client, hangs_up=True)


@pytest.mark.parametrize(("is_trusted", "reason"), [(True, "not valid for '127.0.0.2'"), (False, "signed certificate")])
def test_a_refused_certificate_is_logged_once_with_the_remedy(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, is_trusted: bool, reason: str
) -> None:
    certificate, key = certificate_in(tmp_path)
    shown = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    shown.load_cert_chain(certificate, key)
    trusting = ssl.create_default_context(cafile=certificate if is_trusted else None)

    async def run() -> None:
        async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.2", 0, ssl=shown) as server:
            upstreams = Upstreams(lambda: trusting)
            for _ in range(3):
                with pytest.raises(ssl.SSLCertVerificationError):
                    await upstreams.take(f"https://127.0.0.2:{server.sockets[0].getsockname()[1]}")

    asyncio.run(run())
    (facts,) = [record.facts for record in caplog.records if "cannot be forwarded" in record.getMessage()]
    assert reason in facts["reason"] and "certificate for 127.0.0.2, or --advertise" in facts["hint"]
