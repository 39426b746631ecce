"""Takes rows and arrays apart: their texts, (1,"a b",) and {1,"a b",NULL}, and their binary format."""


def write_record(fields):
    return f"({','.join(['' if field is None else quoted(field) for field in fields])})"


cdef object quoted(field):
    cdef str text = str.__str__(field) if type(field) is not str else field
    cdef Py_UCS4 letter
    for letter in text:
        if letter in '"\\(),' or letter.isspace():    # also beyond ASCII: earlier releases have stored such keys
            return '"' + text.replace("\\", "\\\\").replace('"', '""') + '"'
    return text or '""'


def record_fields(str text not None):
    cdef Py_ssize_t at = 1, start = 1, end = len(text)
    cdef bint is_quoted = False
    cdef list fields = [], pieces = []
    cdef Py_UCS4 letter
    if end == 0 or text[0] != "(":
        return None
    while at < end:
        letter = text[at]
        if letter in '\\"':
            pieces.append(text[start:at])
            start = at + 1
            if letter == "\\" or (is_quoted and start < end and text[start] == '"'):
                at += 1
            else:
                is_quoted = not is_quoted
        elif not is_quoted and letter in ",)":
            if at > start:
                pieces.append(text[start:at])
            fields.append("".join(pieces) if pieces else None)
            if letter == ")":
                return tuple(fields) if at + 1 == end else None
            start, pieces = at + 1, []
        at += 1
    return None


cpdef Py_ssize_t skip_blanks(str text, Py_ssize_t at) except -1:
    while 0 <= at < len(text) and is_blank_letter(text[at]):
        at += 1
    return at


cdef inline bint is_blank_letter(Py_UCS4 letter) noexcept:
    return letter in " \t\n\r\f\v"


def read_elements(str text not None, Py_ssize_t at, read, list items not None):
    cdef Py_ssize_t start, stop, end = len(text)
    cdef bint is_quoted
    cdef list pieces
    cdef Py_UCS4 letter
    while 0 <= (at := skip_blanks(text, at)) < end:
        if text[at] == "{":
            return at
        is_quoted = text[at] == '"'
        at += is_quoted
        start, stop, pieces = at, at, []
        while at < end:
            letter = text[at]
            if letter == '"' or (not is_quoted and letter in "{},"):
                break
            if letter == "\\":
                pieces.append(text[start:at])
                at += 1
                start = at
            at += 1
            if is_quoted or not is_blank_letter(letter):
                stop = at
        at = skip_blanks(text, at + is_quoted)
        if at >= end or text[at] not in ",}" or (stop == start and not is_quoted):
            break
        item = "".join(pieces) + text[start:stop] if pieces else text[start:stop]
        is_null = stop - start == 4 and not is_quoted and not pieces and item.lower() == "null"
        items.append(None if is_null else read(item))
        if text[at] == "}":
            return at
        at += 1
    return end


def binary_fields(bytes data not None, Py_ssize_t at, count, Py_ssize_t head=0):
    cdef const unsigned char *start = data
    cdef Py_ssize_t end = len(data)
    cdef list fields = []
    cdef int size
    while at >= 0 and 0 <= head <= end - at - 4:
        if head:
            fields.append(start[at:at + head])
        at += head + 4
        size = <int> (<unsigned int> start[at - 4] << 24 | start[at - 3] << 16 | start[at - 2] << 8 | start[at - 1])
        if not -1 <= size <= end - at:
            raise ValueError("a field has a wrong size")
        fields.append(None if size < 0 else start[at:at + size])
        at += max(size, 0)
    if at != end or len(fields) != (2 * count if head else count):
        raise ValueError("the fields do not end with the data")
    return fields


def write_elements(write, bint may_quote, items):
    cdef list pieces = []
    for item in items:
        text = "NULL" if item is None else write(item)
        if may_quote and item is not None and must_quote(text if type(text) is str else str.__str__(text)):
            text = '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
        pieces.append(text)
    return "{" + ",".join(pieces) + "}"


cdef bint must_quote(str text) except -1:
    cdef Py_UCS4 letter
    for letter in text:
        if letter in '{},"\\' or is_blank_letter(letter):
            return True
    return not text or (len(text) == 4 and text.isascii() and text.lower() == "null")
