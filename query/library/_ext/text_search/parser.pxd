# Splits a text into tokens.
cimport cython

# The kinds of tokens. SQL shows these numbers, which are PostgreSQL's.
cdef enum:
    NO_TOKEN = 0
    ASCII_WORD = 1
    WORD = 2
    NUMBERED_WORD = 3
    EMAIL = 4
    URL = 5
    HOST = 6
    SCIENTIFIC = 7
    VERSION = 8
    NUMBERED_PART = 9
    PART = 10
    ASCII_PART = 11
    BLANK = 12
    TAG = 13
    PROTOCOL = 14
    NUMBERED_COMPOUND = 15
    ASCII_COMPOUND = 16
    COMPOUND = 17
    URL_PATH = 18
    FILE = 19
    DECIMAL = 20
    SIGNED = 21
    UNSIGNED = 22
    ENTITY = 23


@cython.final
cdef class Parser:
    cdef Py_ssize_t start, end       # of the latest token, in characters

    cdef object _owner               # of `_text`
    cdef const unsigned char *_text  # a byte for each character, and a zero behind them
    cdef Py_ssize_t _size
    cdef int _kind                   # of the latest token
    cdef Py_ssize_t _host_end, _url_end          # of the latest URL
    cdef bint _is_in_compound, _is_in_script
    # Where searches have failed. They are not repeated, or some texts would take quadratic time.
    cdef Py_ssize_t _no_host_before, _no_file_before
    cdef bint _has_no_comment_end

    # Returns the kind of the next token, or NO_TOKEN at the end of the text.
    cdef int advance(self) noexcept nogil

    cdef int _token(self) noexcept nogil
    cdef int _part(self) noexcept nogil
    cdef int _word(self) noexcept nogil
    cdef int _address(self) noexcept nogil
    cdef int _compound(self, Py_ssize_t at, int letters) noexcept nogil
    cdef int _email(self, Py_ssize_t at) noexcept nogil
    cdef int _file(self, Py_ssize_t at) noexcept nogil
    cdef int _tag(self) noexcept nogil
    cdef int _comment(self, Py_ssize_t at) noexcept nogil
    cdef int _attributes(self, Py_ssize_t at) noexcept nogil
    cdef int _blank(self) noexcept nogil
    cdef int _found(self, int kind, Py_ssize_t end) noexcept nogil
