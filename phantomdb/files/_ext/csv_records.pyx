"""Finds where the records of a CSV file end, so that the file can be read in blocks.

    1,"two\r\n    a break in quotes ends nothing                2,12" pipe\n    a quote inside a cell is a character
    lines"\n      here the record ends                         3,"4" x\n       and so is what follows a closed one
"""
from libc.string cimport memchr

cdef enum State:
    AT_START                         # of a cell
    IN_CELL
    IN_QUOTES
    AFTER_QUOTE                      # which ends the quotes, or is the first of two that mean one


def records_end(const unsigned char[::1] data not None, unsigned char delimiter, unsigned char quote,
                bint only_first=False):
    """(the end of the last whole record of `data`, or of the first; the offset of a quote that is still open, or -1;
    whether that quote is certainly never closed). `data` begins with a record. It is certain if the cell has several
    lines and text follows the quote that would close it."""
    cdef const unsigned char *text = &data[0] if data.shape[0] else NULL
    cdef Py_ssize_t size = data.shape[0], at = 0, end = 0, opened = -1
    cdef const void *next_quote
    cdef unsigned char character
    cdef State state = AT_START
    cdef bint is_certain = False
    with nogil:
        while at < size:
            if state == IN_QUOTES:
                next_quote = memchr(text + at, quote, size - at)
                if next_quote == NULL:
                    break
                at = <const unsigned char *> next_quote - text + 1
                state = AFTER_QUOTE
                continue
            character = text[at]
            if character == quote and state != IN_CELL:
                if state == AT_START:
                    opened = at
                state = IN_QUOTES
            elif character == delimiter:
                state = AT_START
            elif character == 10 or (character == 13 and at + 1 < size and text[at + 1] != 10):
                state = AT_START
                end = at + 1
                if only_first:
                    break
            elif character != 13:
                if state == AFTER_QUOTE and memchr(text + opened, 10, at - opened) != NULL:
                    state, is_certain = IN_QUOTES, True
                    break
                state = IN_CELL
            at += 1
    return end, opened if state == IN_QUOTES else -1, is_certain


def inner_quote(bytes records not None, unsigned char delimiter, unsigned char quote):
    """The offset of the first quote that stands inside a cell and outside of quotes, or -1."""
    cdef const unsigned char *text = records
    cdef Py_ssize_t size = len(records), at = 0
    cdef const void *found = memchr(text, quote, size)
    cdef bint is_quoted = False
    while found != NULL:
        at = <const unsigned char *> found - text
        if at and not is_quoted and text[at - 1] not in (delimiter, quote, 10, 13):
            return at
        is_quoted = not is_quoted
        found = memchr(text + at + 1, quote, size - at - 1)
    return -1


cdef class PlainCells:
    """Rewrites other programs' CSV to RFC 4180 as a stream, keeping cells and line numbers.

        "say \\"hi\\""     a backslash, or another escape, before quotes: they are doubled, and \\\\ is one backslash
        1, "a, b" ,2     blanks around cells: they are dropped

    Without `doubles_quotes`, "a""b" is two quoted parts, ab, as in PostgreSQL with an ESCAPE. Then only the last bytes
    of a file may end with a quote, since the next byte decides what it means.
    """
    cdef unsigned char delimiter, quote, escape
    cdef bint has_escapes, is_padded, doubles_quotes, is_escaped
    cdef State state
    cdef Py_ssize_t blanks               # held back: they belong to a cell only if it goes on

    def __init__(self, unsigned char delimiter, unsigned char quote, bint has_escapes, bint is_padded,
                 unsigned char escape=c'\\', bint doubles_quotes=True):
        self.delimiter, self.quote, self.has_escapes, self.is_padded = delimiter, quote, has_escapes, is_padded
        self.escape, self.state, self.is_escaped, self.blanks = escape, AT_START, False, 0
        self.doubles_quotes = doubles_quotes

    def read(self, const unsigned char[::1] data not None):
        """Rewrites the next bytes of the file."""
        cdef Py_ssize_t size = data.shape[0], at, end = 0
        cdef bytearray target = bytearray(2 * size + self.blanks + 1)
        cdef unsigned char[::1] text = target
        cdef unsigned char character, quote = self.quote
        for at in range(size):
            character = data[at]
            if self.is_escaped:
                self.is_escaped = False
                if character == quote:
                    text[end] = quote
                    end += 1
                elif character != self.escape and not (character == 10 and self.doubles_quotes):
                    text[end] = self.escape
                    end += 1
            elif self.state == IN_QUOTES:
                if character == self.escape and self.has_escapes:
                    self.is_escaped = True
                    continue
                if character == quote:
                    self.state = AFTER_QUOTE
            elif self.state == AFTER_QUOTE and character == quote and not self.doubles_quotes and end:
                self.state, end = IN_QUOTES, end - 1
                continue
            elif character == self.delimiter or character in (10, 13):
                self.state, self.blanks = AT_START, 0
            elif self.is_padded and character == c' ':
                if self.state != AT_START:
                    self.blanks += 1
                continue
            else:
                while self.blanks:
                    text[end] = c' '
                    end += 1
                    self.blanks -= 1
                self.state = IN_QUOTES if character == quote and self.state != IN_CELL else IN_CELL
            text[end] = character
            end += 1
        return bytes(target[:end])
