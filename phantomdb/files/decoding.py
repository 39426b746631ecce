"""Character decoding: a text is UTF-8, with or without its mark, unless the user names another encoding.

Bytes do not tell their encoding, and a wrong guess stores other letters without an error. So nothing is guessed.
"""

from __future__ import annotations

import codecs
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial

from phantomdb.core.support import system
from phantomdb.files.files import BLOCK_BYTES, count_lines, opened
from phantomdb.query.errors import CharacterNotInRepertoire
from phantomdb.query.loading.formats import encoding_named

Option = Callable[[str, str], str]  # writes an option and its value as the caller does
HEAD_BYTES = 4096


def advice(option: Option) -> str:
    """What to do about bytes that are no text."""
    return f"save it as UTF-8, or name its encoding by {option('encoding', 'NAME')}, such as cp1252, cp1250 or utf-16"


def decoded(blocks: Iterable[bytes], encoding: str, option: Option) -> Iterator[str]:
    """The text of consecutive blocks. Raises CharacterNotInRepertoire, which names the line and the option."""
    decoder, line, data = codecs.getincrementaldecoder(encoding)(), 1, b""
    try:
        for data in blocks:
            yield decoder.decode(data)
            line += count_lines(data)
        decoder.decode(b"", final=True)
    except UnicodeError as error:
        if isinstance(error, UnicodeDecodeError):
            line += count_lines(error.object[: error.start])
        raise CharacterNotInRepertoire(
            f"line {line}: the file is not in {encoding.upper()}: {advice(option)}"
        ) from None


def require_text(path: str, option: Option) -> None:
    """Raises CharacterNotInRepertoire if a third of the first bytes are zeros. UTF-16 passes for UTF-8 otherwise."""
    with opened(path) as file:
        head = file.read(HEAD_BYTES)
    if head.count(0) > 1 and 3 * head.count(0) >= len(head):
        raise CharacterNotInRepertoire(f"line 1: the file is full of zero bytes: {advice(option)}")


@contextmanager
def in_utf8(path: str, encoding: str | None, option: Option, folder: str | None) -> Iterator[str]:
    """The path of a file's text in valid UTF-8: its own, or that of a temporary file in `folder`. May raise
    CharacterNotInRepertoire or InvalidParameterValue."""
    encoding = encoding_named(encoding or "utf-8", is_any=True)
    with opened(path) as file:
        if file.read(len(codecs.BOM_UTF8)) == codecs.BOM_UTF8:
            encoding = "utf-8"
        file.seek(0)
        texts = decoded(iter(partial(file.read, BLOCK_BYTES), b""), encoding, option)
        if encoding == "utf-8":
            for _ in texts:
                pass
            require_text(path, option)
            yield path
            return
        with system.temporary_file(folder) as target:
            target.writelines(text.encode("utf-8", "surrogatepass") for text in texts)
            target.flush()
            require_text(system.path_of(target), option)
            yield system.path_of(target)
