"""Reads a file of a stated format as batches of rows, for COPY. source.py detects formats that are not stated.
Text is in UTF-8 here: decoding.py converts other encodings first.

Bounded memory: a file is read in blocks of a few MiB. Text and CSV give columns of text, read by pyarrow.

Two things go beyond PostgreSQL. An extra empty field at the end of a line is ignored (`1|a|` for two columns), because
the files of TPC-H end each line with the delimiter. In a CSV file of more than one column, empty lines are skipped (and
not counted in messages).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from phantomdb.files.files import Report, opened
from phantomdb.query.loading.formats import FileFormat
from phantomdb.query.loading.values import Batch


def batches_of(
    path: str,
    form: FileFormat,
    names: Sequence[str],
    is_named: bool,
    report: Report | None = None,
) -> tuple[Sequence[str], Iterator[Batch]]:
    """(columns, rows) of a file. Text and CSV are matched by position, other formats by name: these return only the
    columns that the file has, unless `is_named`. `report` is called with the bytes read so far. May raise
    BadFileFormat, CharacterNotInRepertoire or UndefinedColumn."""
    if form.kind == "text":
        from phantomdb.files.formats.text import TextFile

        return names, TextFile(path, form, names).batches(report)
    if form.kind == "csv":
        from phantomdb.files.formats.csv import batches

        return names, batches(path, form, names, report, is_strict=True)
    if form.kind == "jsonl":
        from phantomdb.files.formats import json

        return names, json.batches(path, names, report)
    from phantomdb.files.formats import columnar

    return columnar.batches(path, form.kind, names, is_named, report)


def header_of(path: str, file_format: FileFormat) -> list[str]:
    """The fields of the first line of a text or CSV file. May raise BadFileFormat."""
    if file_format.kind == "csv":
        from phantomdb.files.formats.csv import first_record

        fields = first_record(path, file_format)
    else:
        with opened(path) as file:
            fields = file.readline().decode(errors="replace").strip("\ufeff\r\n").split(file_format.delimiter)
    return fields[:-1] if len(fields) > 1 and fields[-1] == "" else fields
