"""CSV files in blocks: what is in a cell stays as it was wherever a block ends, and an open quote is named."""

from __future__ import annotations

import csv
import io
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.files._ext import records_end
from phantomdb.files.formats import csv as csv_files
from phantomdb.files.formats.batches import batches_of, header_of
from phantomdb.query.errors import BadFileFormat
from phantomdb.query.loading.formats import FileFormat

FORM = FileFormat("csv", ",", "", has_header=True)
CELLS = st.text(st.sampled_from('ab1",\r\n \té'), max_size=8)


def loaded(path: Path, form: FileFormat = FORM) -> list[tuple[str | None, ...]]:
    """With a header or without."""
    names = [f"c{number}" for number in range(len(header_of(str(path), form)))]
    return [
        row
        for batch in batches_of(str(path), form, names, True)[1]
        for row in zip(*(column.to_pylist() for column in batch.columns), strict=True)
    ]


@pytest.mark.slow
@given(
    rows=st.lists(st.tuples(CELLS, CELLS, CELLS), min_size=1, max_size=12),
    end=st.sampled_from(["\n", "\r\n"]),
    size=st.integers(1, 60),
)
def test_cells_load_at_any_block_size(
    tmp_path_factory: pytest.TempPathFactory, rows: list[tuple[str, ...]], end: str, size: int
) -> None:
    text = io.StringIO(newline="")
    csv.writer(text, lineterminator=end, quoting=csv.QUOTE_ALL).writerows([("x", "y", "z"), *rows])
    path = tmp_path_factory.mktemp("csv") / "a.csv"
    path.write_bytes(text.getvalue().encode())
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(csv_files, "BLOCK_BYTES", size)
        assert loaded(path, FileFormat("csv", ",", "", has_header=True)) == rows


@given(st.text(st.sampled_from('a",\r\n'), max_size=30))
def test_record_ends_are_the_same_found_one_by_one_or_all_at_once(text: str) -> None:
    """One by one or all at once: the same places."""
    data = text.encode()
    last, _, _ = records_end(data, 44, 34)
    place = 0
    while (end := records_end(data[place:], 44, 34, True)[0]) and place < last:
        place += end
    assert place == last


ROWS = "".join(f"{number},name {number}\n" for number in range(3, 2000))


@pytest.mark.slow
@pytest.mark.parametrize("size", [100, 5000, 4 << 20])
@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f'id,name\n1,Ada\n2,"Bob\n{ROWS}', 3),
        (f'id,name\n1,Ada\n2,"Bob\n3,"Cleo"\n{ROWS}', 3),
        (f'id,"name\n{ROWS}', 1),
        (f'id,name\n1,"two\r\nlines"\r\n2,"12 inch\r\n{ROWS}9,"x"\n', 4),
        (f'id,name\n{ROWS}"', 1999),
        (f'{ROWS}1,"', 1998),
    ],
)
def test_an_open_quote_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str, line: int, size: int
) -> None:
    monkeypatch.setattr(csv_files, "BLOCK_BYTES", size)
    path = tmp_path / "a.csv"
    path.write_bytes(text.encode())
    with pytest.raises(BadFileFormat, match=f"^line {line}: a quoted cell begins here"):
        loaded(path)


def test_an_unclosed_quote_is_reported_in_bounded_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The rest of the file is looked through, not gathered."""
    monkeypatch.setattr(csv_files, "BLOCK_BYTES", 1000)
    sizes: list[int] = []

    def noted(data: bytes, *more: int) -> tuple[int, int, bool]:
        sizes.append(len(data))
        return records_end(data, *more)

    monkeypatch.setattr(csv_files, "records_end", noted)
    path = tmp_path / "a.csv"
    path.write_text(f'1,"Bob\n{ROWS * 10}')
    with pytest.raises(BadFileFormat, match="line 1"):
        loaded(path, FileFormat("csv", ",", ""))
    assert max(sizes) <= 1000


def test_quotes_inside_a_cell_are_characters(tmp_path: Path) -> None:
    path = tmp_path / "a.csv"
    path.write_text('a,b\n12" pipe,x"y"\n"4" x,"5"\n')
    (batch,) = csv_files.batches(str(path), FORM, ["a", "b"])
    assert [column.to_pylist() for column in batch.columns] == [['12" pipe', "4 x"], ['x"y"', "5"]]


def test_a_cell_may_be_larger_than_a_block(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(csv_files, "BLOCK_BYTES", 1000)
    path = tmp_path / "a.csv"
    texts = ["x" * 100_000, '"\r\n' * 50_000]
    with path.open("w", newline="") as file:
        csv.writer(file).writerows([("a", "b"), texts, ("1", "2")])
    assert loaded(path) == [tuple(texts), ("1", "2")]


def test_an_error_names_the_line_of_its_row(tmp_path: Path) -> None:
    path = tmp_path / "a.csv"
    path.write_text('a,b\n\n"x\ny",1\n\n2,3\n4\n')
    with pytest.raises(BadFileFormat, match='^line 7: missing data for column "c1"'):
        loaded(path)
