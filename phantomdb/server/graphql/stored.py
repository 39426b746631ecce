"""Reads the files that --graphql-operations names: GraphQL documents, and the manifests that clients' tools write."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

import msgspec
from graphql import GraphQLError

from phantomdb.core.errors import InvalidArgument
from phantomdb.frontends.graphql.stored import StoredOperations
from phantomdb.server.watched_files import WatchedFiles

SUFFIXES = (".graphql", ".gql", ".json")


class _Operation(msgspec.Struct):
    id: str
    body: str


class _Manifest(msgspec.Struct):
    """Apollo's."""

    operations: list[_Operation]


def watched_operations(path: Path) -> WatchedFiles[StoredOperations]:
    """Reads and watches the operations in a file, or in the files below a folder. Raises InvalidArgument."""
    watched = WatchedFiles("graphql_operations", partial(_files, path), _read)
    if not watched.value:
        raise InvalidArgument(f"{path} has no GraphQL operations; they are read from {', '.join(SUFFIXES)}")
    return watched


def _files(path: Path) -> list[Path]:
    return sorted(file for file in path.rglob("*") if file.suffix in SUFFIXES) if path.is_dir() else [path]


def _read(files: Sequence[Path]) -> StoredOperations:
    stored = StoredOperations()
    for file in files:
        try:
            text = file.read_bytes().decode("utf-8-sig")
            documents = [(body, (id_,)) for id_, body in _listed(text)] if file.suffix == ".json" else [(text, ())]
            for body, ids in documents:
                if body.strip():
                    stored.add(body, *ids)
        except GraphQLError as error:
            line = f", line {error.locations[0].line}" if error.locations and file.suffix != ".json" else ""
            raise InvalidArgument(f"{file}{line}: {error.message}") from None
        except UnicodeDecodeError:
            raise InvalidArgument(f"{file} is not in UTF-8") from None
        except msgspec.DecodeError as error:
            raise InvalidArgument(
                f'{file} is neither {{"ID": "TEXT"}} nor {{"operations": [{{"id", "body"}}]}}: {error}'
            ) from None
    return stored


def _listed(text: str) -> Iterator[tuple[str, str]]:
    """Yields the id and the text of each operation of a manifest."""
    whole = msgspec.json.decode(text)
    if isinstance(whole, dict) and isinstance(whole.get("operations"), list):
        return ((one.id, one.body) for one in msgspec.convert(whole, _Manifest).operations)
    return iter(msgspec.convert(whole, dict[str, str]).items())
