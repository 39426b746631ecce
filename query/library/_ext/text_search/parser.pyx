"""Splits a text into the tokens that PostgreSQL's default parser finds in a database with a UTF-8 locale.

    word, number      tea  thé  mp3  12  -1.5  2e10  1.2.3
    compound          tea-cup, and then its parts: tea, -, cup
    host, e-mail      example.org:80  ann@example.org
    URL               example.org/a?b, and then its host and its path; https:// is a token of its own
    file              /usr/bin  ../a  notes.v2
    markup            <a href="x">  <!-- -->  &amp;      The contents of <script> and <style> are blanks.

The scanners read one byte for each character: an ASCII character as it is, and of any other only its class. So an
offset counts characters, and a text in ASCII is read where it lies. Each scanner returns the kind of the token that
begins at `start`, or NO_TOKEN, after which the next one tries.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport strncasecmp

from unicodedata import category

cdef extern from "Python.h":
    bint PyUnicode_IS_ASCII(object text)
    void *PyUnicode_DATA(object text)

# The bytes that stand for characters beyond ASCII.
cdef enum:
    WIDE_LETTER = 128
    WIDE_MARK = 129                  # an accent or a vowel sign: it continues a word, but begins none
    WIDE_SPACE = 130
    WIDE_OTHER = 131
    CODE_POINTS = 0x110000

# Classes of those bytes, as bits.
cdef enum:
    ASCII_LETTER = 1
    OTHER_LETTER = 2
    DIGIT = 4
    MARK = 8
    SPACE = 16
    UNDERSCORE = 32
    HYPHEN = 64
    HEX_DIGIT = 128
    URL_SIGN = 256
    NAME_SIGN = 512                  # in the name of a tag or an entity
    ATTRIBUTE_SIGN = 1024            # in a tag, outside quotes
    ENDS_BLANK = 2048
    LETTER = ASCII_LETTER | OTHER_LETTER
    IN_WORD = LETTER | DIGIT | MARK
    IN_LABEL = ASCII_LETTER | DIGIT  # of a host
    BEGINS_FILE_NAME = IN_LABEL | UNDERSCORE

cdef unsigned short CLASSES[256]
cdef unsigned char WIDE_BYTES[CODE_POINTS]       # filled as characters are met


cdef void add_class(bytes members, int bit) noexcept:
    cdef unsigned char member
    for member in members:
        CLASSES[member] |= bit


add_class(b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ", ASCII_LETTER)
add_class(bytes([WIDE_LETTER]), OTHER_LETTER)
add_class(b"0123456789", DIGIT)
add_class(bytes([WIDE_MARK]), MARK)
add_class(b" \t\n\v\f\r" + bytes([WIDE_SPACE]), SPACE)
add_class(b"_", UNDERSCORE)
add_class(b"-", HYPHEN)
add_class(b"0123456789abcdefABCDEF", HEX_DIGIT)
add_class(bytes(range(33, 127)).translate(None, b'"<>\\^`{|}'), URL_SIGN)
add_class(b":_.-", NAME_SIGN)
add_class(b"=-_#/:.&?%~", ATTRIBUTE_SIGN)
add_class(b"<-+&/", ENDS_BLANK)


cdef unsigned char wide_byte(Py_UCS4 character) except 0:
    cdef str kind = category(character)
    if kind[0] == "L" or kind in ("Nd", "Nl") or "Ⓐ" <= character <= "ⓩ":
        return WIDE_LETTER
    if kind[0] == "M":
        return WIDE_MARK
    return WIDE_SPACE if kind[0] == "Z" and character not in "\u00a0\u2007\u202f" else WIDE_OTHER


cdef bytes narrowed(str text):
    cdef bytes result = PyBytes_FromStringAndSize(NULL, len(text))
    cdef unsigned char *target = <unsigned char *> PyBytes_AS_STRING(result)
    cdef Py_UCS4 character
    for character in text:
        if character < 128:
            target[0] = <unsigned char> character
        else:
            if not WIDE_BYTES[<size_t> character]:
                WIDE_BYTES[<size_t> character] = wide_byte(character)
            target[0] = WIDE_BYTES[<size_t> character]
        target += 1
    return result


cdef inline bint has(const unsigned char *text, Py_ssize_t at, int classes) noexcept nogil:
    return CLASSES[text[at]] & classes != 0


cdef inline Py_ssize_t skip(const unsigned char *text, Py_ssize_t at, int classes) noexcept nogil:
    while CLASSES[text[at]] & classes:
        at += 1
    return at


cdef inline Py_ssize_t word_end(const unsigned char *text, Py_ssize_t at, int *classes) noexcept nogil:
    """Also adds the classes of the word's characters to `classes`."""
    while CLASSES[text[at]] & IN_WORD:
        classes[0] |= CLASSES[text[at]] & IN_WORD
        at += 1
    return at


cdef inline int by_letters(int classes, int in_ascii, int in_any, int with_digits) noexcept nogil:
    return with_digits if classes & DIGIT else in_ascii if classes == ASCII_LETTER else in_any


cdef inline bint begins_part(const unsigned char *text, Py_ssize_t at) noexcept nogil:
    """A number alone is no part of a compound."""
    return has(text, at, LETTER | DIGIT) and has(text, skip(text, at, DIGIT), LETTER | MARK)


cdef inline bint has_fraction(const unsigned char *text, Py_ssize_t at) noexcept nogil:
    return text[at] == c'.' and has(text, at + 1, DIGIT)


cdef Py_ssize_t exponent_end(const unsigned char *text, Py_ssize_t at) noexcept nogil:
    """0: there is no exponent."""
    if text[at] != c'e' and text[at] != c'E':
        return 0
    at += 2 if text[at + 1] == c'+' or text[at + 1] == c'-' else 1
    return skip(text, at, DIGIT) if has(text, at, DIGIT) else 0


cdef int number(const unsigned char *text, Py_ssize_t *end) noexcept nogil:
    """Returns the kind of the number whose first digit is at `end`, which it moves behind the number."""
    cdef int kind = UNSIGNED
    cdef Py_ssize_t at = skip(text, end[0], DIGIT)
    while has_fraction(text, at):
        kind = DECIMAL if kind == UNSIGNED else VERSION
        at = skip(text, at + 1, DIGIT)
    if kind != VERSION and exponent_end(text, at):
        kind, at = SCIENTIFIC, exponent_end(text, at)
    end[0] = at
    return kind


cdef Py_ssize_t host_end(const unsigned char *text, Py_ssize_t at, Py_ssize_t *labels_end) noexcept nogil:
    """Reads labels that are joined by . - or _. A host ends with the last one that follows a dot and has two or more
    letters and no digit, or with its port. 0: there is no such label."""
    cdef Py_ssize_t end = 0, label
    at = skip(text, at, IN_LABEL)
    while (text[at] == c'.' or has(text, at, HYPHEN | UNDERSCORE)) and has(text, at + 1, IN_LABEL):
        label = at + 1
        at = skip(text, label, IN_LABEL)
        if text[label - 1] == c'.' and at - label >= 2 and skip(text, label, ASCII_LETTER) == at:
            end = at
    labels_end[0] = at
    if end and text[end] == c':' and has(text, end + 1, DIGIT):
        return skip(text, end + 1, DIGIT)
    return end


cdef inline bint begins_host(const unsigned char *text, Py_ssize_t at) noexcept nogil:
    """1e5.org begins with a number."""
    return has(text, at, ASCII_LETTER) or (has(text, at, DIGIT) and not exponent_end(text, skip(text, at, DIGIT)))


cdef Py_ssize_t file_name_end(const unsigned char *text, Py_ssize_t at) noexcept nogil:
    at = skip(text, at, BEGINS_FILE_NAME | HYPHEN)
    while text[at] == c'.' and has(text, at + 1, BEGINS_FILE_NAME):
        at = skip(text, at + 1, BEGINS_FILE_NAME | HYPHEN)
    return at


cdef inline bint begins_name(const unsigned char *text, Py_ssize_t at) noexcept nogil:
    return has(text, at, ASCII_LETTER | UNDERSCORE) or text[at] == c':'


cdef Py_ssize_t entity_end(const unsigned char *text, Py_ssize_t at) noexcept nogil:
    """`at` is behind the ampersand. 0: it begins no entity."""
    cdef int classes = LETTER | DIGIT | NAME_SIGN
    if text[at] == c'#':
        classes = HEX_DIGIT if text[at + 1] == c'x' or text[at + 1] == c'X' else DIGIT
        at += 2 if classes == HEX_DIGIT else 1
        if not has(text, at, classes):
            return 0
    elif not begins_name(text, at):
        return 0
    at = skip(text, at, classes)
    return at + 1 if text[at] == c';' else 0


cdef inline bint is_script(const unsigned char *name, Py_ssize_t size) noexcept nogil:
    return ((size == 6 and strncasecmp(<const char *> name, "script", 6) == 0)
            or (size == 5 and strncasecmp(<const char *> name, "style", 5) == 0))


@cython.final
cdef class Parser:
    def __cinit__(self, str text not None):
        self._size = len(text)
        if PyUnicode_IS_ASCII(text):
            self._owner, self._text = text, <const unsigned char *> PyUnicode_DATA(text)
        else:
            self._owner = narrowed(text)
            self._text = <const unsigned char *> PyBytes_AS_STRING(self._owner)

    cdef int advance(self) noexcept nogil:
        if self._kind == URL:
            self._kind = self._found(HOST, self._host_end)
        elif self._kind == HOST and self.end < self._url_end:
            self.start = self.end
            self._kind = self._found(URL_PATH, self._url_end)
        elif self._kind == ASCII_COMPOUND or self._kind == COMPOUND or self._kind == NUMBERED_COMPOUND:
            self._kind = self._part()
        else:
            self.start = self.end
            self._kind = self._part() if self._is_in_compound else NO_TOKEN
            if self._kind == NO_TOKEN and self.start < self._size:
                self._kind = self._token()
        return self._kind

    cdef int _found(self, int kind, Py_ssize_t end) noexcept nogil:
        """Takes the token that ends at `end`, unless that is 0."""
        if not end:
            return NO_TOKEN
        self.end = end
        return kind

    cdef int _token(self) noexcept nogil:
        cdef const unsigned char *text = self._text
        cdef Py_ssize_t at = self.start
        cdef unsigned char first = text[at]
        cdef int kind = NO_TOKEN
        if first == c'<':
            kind = self._tag()
        elif self._is_in_script:
            pass
        elif has(text, at, LETTER | DIGIT):
            kind = self._word()
        elif (first == c'-' or first == c'+') and has(text, at + 1, DIGIT):
            at += 1
            kind = number(text, &at)
            if kind == VERSION:      # which has no sign
                return self._found(BLANK, self.start + 1)
            return self._found(SIGNED if kind == UNSIGNED else kind, at)
        elif first == c'&':
            kind = self._found(ENTITY, entity_end(text, at + 1))
        elif first == c'/':
            kind = self._file(at + 1)
        elif first == c'~' or (first == c'.' and not has(text, at + 1, BEGINS_FILE_NAME)):
            kind = self._file(at)
        return kind or self._blank()

    cdef int _blank(self) noexcept nogil:
        cdef Py_ssize_t at = self.start + 1
        if self._is_in_script:
            while at < self._size and self._text[at] != c'<':
                at += 1
        else:
            while at < self._size and not has(self._text, at, LETTER | DIGIT | ENDS_BLANK):
                at += 1
        return self._found(BLANK, at)

    cdef int _word(self) noexcept nogil:
        """Whatever begins with a letter or a digit."""
        cdef const unsigned char *text = self._text
        cdef int letters = 0, kind = NO_TOKEN
        cdef Py_ssize_t end = word_end(text, self.start, &letters), at = self.start
        if letters == ASCII_LETTER and text[end] == c' ':        # most words
            return self._found(ASCII_WORD, end)
        kind = self._address()
        if kind:
            return kind
        if has(text, at, DIGIT):
            kind = number(text, &at)
            if kind != UNSIGNED:
                return self._found(kind, at)
            if letters == DIGIT:
                return (text[end] == c'/' and self._file(end + 1)) or self._found(UNSIGNED, end)
            kind = NO_TOKEN
        if text[end] == c'-':
            kind = self._compound(end, letters)
        elif letters == ASCII_LETTER or letters & DIGIT:
            if text[end] == c'/':
                kind = self._file(end + 1)
            elif text[end] == c'.' and has(text, end + 1, BEGINS_FILE_NAME):
                kind = self._file(end + 1)
            elif text[end] == c'@':
                kind = self._email(end + 1)
            elif letters == ASCII_LETTER and text[end] == c':' and text[end + 1] == c'/' and text[end + 2] == c'/':
                kind = self._found(PROTOCOL, end + 3)
        return kind or self._found(by_letters(letters, ASCII_WORD, WORD, NUMBERED_WORD), end)

    cdef int _address(self) noexcept nogil:
        """An e-mail address, a URL or a host."""
        cdef const unsigned char *text = self._text
        cdef Py_ssize_t labels_end, end
        if self.start < self._no_host_before or not begins_host(text, self.start):
            return NO_TOKEN
        end = host_end(text, self.start, &labels_end)
        if text[labels_end] == c'@' and self._email(labels_end + 1):
            return EMAIL
        if not end:
            self._no_host_before = labels_end
        elif text[end] == c'/' and has(text, end + 1, URL_SIGN):
            self._host_end, self._url_end = end, skip(text, end, URL_SIGN)
            return self._found(URL, self._url_end)
        return self._found(HOST, end)

    cdef int _email(self, Py_ssize_t at) noexcept nogil:
        """`at` is behind the @."""
        cdef Py_ssize_t labels_end
        return self._found(EMAIL, host_end(self._text, at, &labels_end) if begins_host(self._text, at) else 0)

    cdef int _compound(self, Py_ssize_t at, int letters) noexcept nogil:
        """The first part ends at `at`, and has characters of the classes `letters`."""
        cdef Py_ssize_t end = 0
        while self._text[at] == c'-' and begins_part(self._text, at + 1):
            end = at = word_end(self._text, at + 1, &letters)
        return self._found(by_letters(letters, ASCII_COMPOUND, COMPOUND, NUMBERED_COMPOUND), end)

    cdef int _part(self) noexcept nogil:
        """A part of the latest compound, or a hyphen in it."""
        cdef int letters = 0
        cdef Py_ssize_t end
        self._is_in_compound = True
        if begins_part(self._text, self.start):
            end = word_end(self._text, self.start, &letters)
            return self._found(by_letters(letters, ASCII_PART, PART, NUMBERED_PART), end)
        if self._text[self.start] == c'-' and has(self._text, self.start + 1, IN_WORD):
            return self._found(BLANK, self.start + 1)
        self._is_in_compound = False
        return NO_TOKEN

    cdef int _file(self, Py_ssize_t at) noexcept nogil:
        """Reads the steps of a path from `at` on. A path ends with a name or with two dots."""
        cdef const unsigned char *text = self._text
        cdef Py_ssize_t end = 0, step
        if at < self._no_file_before:
            return NO_TOKEN
        while True:
            step = at
            if text[at] == c'.' and text[at + 1] == c'.':
                at += 2
                if at == self._size or text[at] == c'/' or has(text, at, SPACE):
                    end = at
            else:
                if text[at] == c'.' or text[at] == c'~':
                    at += 1
                if has(text, at, BEGINS_FILE_NAME):
                    end = at = file_name_end(text, at)
            if at == step or text[at] != c'/':
                break
            at += 1
        if not end:
            self._no_file_before = step
        return self._found(FILE, end)

    cdef int _tag(self) noexcept nogil:
        cdef const unsigned char *text = self._text
        cdef Py_ssize_t name = self.start + 1, at
        cdef bint closes = text[name] == c'/'
        if text[name] == c'!' and text[name + 1] == c'-' and text[name + 2] == c'-':
            return self._comment(name + 3)
        if text[name] == c'!' and (text[name + 1] == c'D' or text[name + 1] == c'd'):
            return self._attributes(name + 2)
        if text[name] == c'?' and text[name + 1] == c'x':
            return self._attributes(name + 2)
        name += closes
        if not (has(text, name, ASCII_LETTER) if closes else begins_name(text, name)):
            return NO_TOKEN
        at = skip(text, name, LETTER | DIGIT | NAME_SIGN)
        if text[at] == c'/' and text[at + 1] == c'>':
            return self._found(TAG, at + 2)
        if text[at] != c'>' and not has(text, at, SPACE):
            return NO_TOKEN
        if is_script(text + name, at - name):
            self._is_in_script = not closes
        return self._attributes(at)

    cdef int _comment(self, Py_ssize_t at) noexcept nogil:
        cdef const unsigned char *text = self._text
        while at < self._size and not self._has_no_comment_end:
            if text[at] == c'-' and text[at + 1] == c'-' and text[at + 2] == c'>':
                return self._found(TAG, at + 3)
            at += 1
        self._has_no_comment_end = True
        return NO_TOKEN

    cdef int _attributes(self, Py_ssize_t at) noexcept nogil:
        """The rest of a tag."""
        cdef const unsigned char *text = self._text
        cdef unsigned char quote
        while True:
            at = skip(text, at, IN_LABEL | SPACE | ATTRIBUTE_SIGN)
            quote = text[at]
            if quote != c'"' and quote != c"'":
                return self._found(TAG, at + 1 if quote == c'>' else 0)
            at += 1
            while at < self._size and text[at] != quote:
                at += 2 if text[at] == c'\\' else 1
            if at >= self._size:
                return NO_TOKEN
            at += 1


def tokens(str text not None):
    """The kind and the text of each token."""
    cdef Parser parser = Parser(text)
    cdef list found = []
    cdef int kind = parser.advance()
    while kind != NO_TOKEN:
        found.append((kind, text[parser.start:parser.end]))
        kind = parser.advance()
    return found
