# What the readers and writers of PostgreSQL's messages and formats share.
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_GET_SIZE, PyByteArray_Resize

cdef enum:
    ANY_SCALE = -1
    NEGATIVE_SIGN = 0x4000           # of a numeric
    EPOCH_DAYS = 10_957              # from 1970 to 2000, where PostgreSQL begins to count
    ARRAY_HEAD_BYTES = 20            # of one dimension: their number, whether there is a NULL, oid, length, lower bound

cdef inline char *grown(bytearray out, Py_ssize_t size) except NULL:
    """Appends `size` bytes, and returns where they are until the next call."""
    cdef Py_ssize_t before = PyByteArray_GET_SIZE(out)
    PyByteArray_Resize(out, before + size)
    return PyByteArray_AS_STRING(out) + before

cdef inline void store(char *target, long long number, int size) noexcept:
    cdef int i
    for i in range(size):
        target[i] = <char> (number >> 8 * (size - 1 - i))

cdef inline long long load(const char *source, int size) noexcept:
    """A signed big-endian number."""
    cdef unsigned long long number = <long long> <signed char> source[0]
    cdef int i
    for i in range(1, size):
        number = number << 8 | <unsigned char> source[i]
    return <long long> number

cdef inline int digits_of(long long number, char *end) noexcept:
    """Writes a number in decimal so that it ends before `end`, and returns its length."""
    cdef unsigned long long rest = -<unsigned long long> number if number < 0 else <unsigned long long> number
    cdef char *at = end
    while rest or at == end:
        at -= 1
        at[0] = c'0' + rest % 10
        rest //= 10
    if number < 0:
        at -= 1
        at[0] = c'-'
    return end - at

cdef inline bint fits(long long number, int size) noexcept:
    return size == 8 or number >> 8 * size - 1 == 0 or number >> 8 * size - 1 == -1

cdef inline bint is_null_word(const char *text, Py_ssize_t size) noexcept:
    return size == 4 and text[0] in b"Nn" and text[1] in b"Uu" and text[2] in b"Ll" and text[3] in b"Ll"
