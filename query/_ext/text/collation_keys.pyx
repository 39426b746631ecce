"""ICU's sort keys for a column of texts. A call of ICU for each text would take longer than sorting them.

    "Zoé"      5d 47 33  01  43 88  01  dc 06  00         letters, accents, case: one level after the other

In most texts each character adds the same weights wherever it stands. So ICU is asked once for each character, and a
key is the join of these weights. A character is used only if the joined keys of some probes are exactly ICU's. A text
with any other character, or with a contraction such as the Czech "ch", goes to ICU as a whole.

The form of keys is that of ICU: on the first level, letters of one script share their first byte, and on the other
levels a run of the common weight is one byte.
"""
cimport cython
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_Resize
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.stdint cimport int32_t, uint8_t, uint32_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy

from unicodedata import category

cdef enum:
    CHARACTERS = 0xA000              # those from here on are left to ICU
    TEXT_BYTES = 1000                # ... and so are longer texts
    WEIGHT_BYTES = 8                 # of one character on one level
    KEY_BYTES = 3 * (WEIGHT_BYTES + 3) * (TEXT_BYTES + 1)
    LEVEL_END = 1
    BEFORE_LOWER_SCRIPT = 3
    BEFORE_HIGHER_SCRIPT = 0xFF
    COMMON = 5                       # a run of one common weight, at the end of its level
    UNKNOWN = 0
    JOINED = 1
    LEFT_TO_ICU = 2

# For the second and the third level: the byte of the longest run, and that of a run of one before another weight.
cdef int[2] LONGEST_RUN = [0x25, 0x65]
cdef int[2] RUN_BEFORE_WEIGHT = [0x45, 0xC5]

# Alphabets, punctuation and Han. Apart from marks and the middle dots, ICU's root order has no contraction in them.
_BLOCKS = (range(0x20, 0x900), range(0x1E00, 0x2C00), range(0x4E00, CHARACTERS))
_MIDDLE_DOTS = "\u00b7\u0387"
_PROBES = ("{0}", "{0}{0}", "x{0}x", "É{0}Xxx", "xX{0}É")
_LONG_PROBE = "x" * 200 + "É" + "x" * 200


cdef struct Level:
    uint8_t commons_before, size, commons_after
    uint8_t weights[WEIGHT_BYTES]


cdef struct Character:
    uint8_t state
    uint8_t shares_first_byte, ends_contraction
    Level levels[3]


cdef inline uint8_t *put_run(uint8_t *out, int count, int level, bint is_last) noexcept:
    """Writes a run of common weights. `level`: 0 for the second one."""
    cdef int most = LONGEST_RUN[level] - COMMON + 1
    count -= 1
    while count >= most:
        out[0] = LONGEST_RUN[level]
        out += 1
        count -= most
    out[0] = COMMON + count if is_last else RUN_BEFORE_WEIGHT[level] - count
    return out + 1


@cython.final
cdef class JoinedKeys:
    """The keys of one collator. `key` is its function from a text to its key. `contractions`: the texts of several
    characters to which its language gives weights."""

    cdef object key
    cdef set last_pairs              # of the contractions: two code points in one number
    cdef Character *characters       # by code point
    cdef int level_count             # 0: no key of this collator is joined

    def __cinit__(self, key, contractions):
        self.key, self.last_pairs = key, set()
        self.characters = <Character *> calloc(CHARACTERS, sizeof(Character))
        if self.characters == NULL:
            raise MemoryError
        for text in contractions:
            previous, last = map(ord, text[len(text) - 2:])
            self.last_pairs.add(previous << 32 | last)
            if last < CHARACTERS:
                self.characters[last].ends_contraction = True
        self.level_count = key("x").count(LEVEL_END) + 1
        if self.level_count > 3 or self.joined(_LONG_PROBE) != key(_LONG_PROBE):
            self.level_count = 0

    def __dealloc__(self):
        free(self.characters)

    def joined(self, str text not None):
        return self.joined_with(text, NULL)

    cdef bytes joined_with(self, str text, Character *on_trial):
        cdef uint8_t key[KEY_BYTES]
        cdef bytes data = text.encode()
        cdef Py_ssize_t size = self.join(data, len(data), key, on_trial)
        return key[:size] if size else None

    def of_column(self, const int32_t[::1] offsets, const uint8_t[::1] data, bint is_padded, bint appends_text):
        cdef Py_ssize_t count = offsets.shape[0] - 1, row, size, key_size, used = 0
        cdef bytearray keys = bytearray(), key_offsets = bytearray(4 * (count + 1))
        cdef int32_t *ends = <int32_t *> PyByteArray_AS_STRING(key_offsets)
        cdef const uint8_t *start = &data[0] if data.shape[0] else <const uint8_t *> b""
        cdef const uint8_t *text
        cdef bytes whole
        ends[0] = 0
        for row in range(count):
            if not 0 <= offsets[row] <= offsets[row + 1] <= data.shape[0]:
                raise ValueError("the offsets do not fit the texts")
            text, size = start + offsets[row], offsets[row + 1] - offsets[row]
            while is_padded and size and text[size - 1] == c' ':
                size -= 1
            key_size = self.join(text, size, room(keys, used, KEY_BYTES), NULL)
            if not key_size:
                whole = self.key(PyUnicode_DecodeUTF8(<const char *> text, size, NULL))
                key_size = len(whole)
                memcpy(room(keys, used, key_size), <const char *> whole, key_size)
            used += key_size
            if appends_text:
                memcpy(room(keys, used, size), text, size)
                used += size
            if used >> 31:
                raise OverflowError("the keys are too long for one column")
            ends[row + 1] = used
        PyByteArray_Resize(keys, used)
        return key_offsets, keys

    cdef Py_ssize_t join(self, const uint8_t *text, Py_ssize_t size, uint8_t *key, Character *on_trial) except -1:
        """Writes the key of a text in UTF-8, and returns its size; 0: the text is left to ICU."""
        cdef Character *found[TEXT_BYTES]
        cdef Py_ssize_t count
        cdef uint8_t *out
        cdef int level
        if not self.level_count or size > TEXT_BYTES or (count := self.look_up(text, size, found, on_trial)) < 0:
            return 0
        out = put_letters(key, found, count)
        for level in range(1, self.level_count):
            out[0] = LEVEL_END
            out = put_level(out + 1, found, count, level)
        out[0] = 0
        return out + 1 - key

    cdef Py_ssize_t look_up(self, const uint8_t *text, Py_ssize_t size, Character **found,
                            Character *on_trial) except -2:
        """Finds the characters of a text, and returns their number; -1: the text is left to ICU."""
        cdef Py_ssize_t at = 0, count = 0
        cdef uint32_t code, previous = 0
        cdef Character *character
        while at < size:
            code = text[at]
            if code < 0x80:
                at += 1
            elif code < 0xE0 and at + 1 < size:
                code = (code & 0x1F) << 6 | text[at + 1] & 0x3F
                at += 2
            elif code < 0xF0 and at + 2 < size:
                code = (code & 0x0F) << 12 | (text[at + 1] & 0x3F) << 6 | text[at + 2] & 0x3F
                at += 3
            else:
                return -1
            if code >= CHARACTERS:
                return -1
            character = &self.characters[code]
            if character.state == UNKNOWN:
                self.learn(code)
            if character.state != JOINED and character != on_trial:
                return -1
            if character.ends_contraction and (<long long> previous << 32 | code) in self.last_pairs:
                return -1
            found[count], previous = character, code
            count += 1
        return count

    cdef int learn(self, uint32_t code) except -1:
        """Takes the weights of a character from its key, and tries them."""
        cdef Character *character = &self.characters[code]
        cdef str text = chr(code)
        cdef int level
        character.state = LEFT_TO_ICU
        if not is_in_blocks(code) or category(text)[0] in "CM" or text in _MIDDLE_DOTS:
            return 0
        levels = self.key(text).rstrip(b"\0").split(b"\1")
        if len(levels) != self.level_count or not levels[0] or max(map(len, levels)) > WEIGHT_BYTES:
            return 0
        for level in range(self.level_count):
            read_level(&character.levels[level], levels[level], level)
        character.shares_first_byte = len(self.key(text + text).split(b"\1")[0].rstrip(b"\0")) < 2 * len(levels[0])
        for form in _PROBES:
            probe = form.format(text)
            joined = self.joined_with(probe, character)
            if joined is not None and joined != self.key(probe):
                return 0
        character.state = JOINED
        return 0


cdef bint is_in_blocks(uint32_t code) except -1:
    for block in _BLOCKS:
        if code in block:
            return True
    return False


cdef int read_level(Level *into, bytes weights, int level) except -1:
    """Takes the runs of common weights off both ends of one level of a character's key."""
    if level and weights and COMMON <= weights[len(weights) - 1] < COMMON + WEIGHT_BYTES:
        into.commons_after, weights = weights[len(weights) - 1] - COMMON + 1, weights[:len(weights) - 1]
    if level and weights and 0 <= RUN_BEFORE_WEIGHT[level - 1] - weights[0] < WEIGHT_BYTES:
        into.commons_before, weights = RUN_BEFORE_WEIGHT[level - 1] - weights[0] + 1, weights[1:]
    into.size = len(weights)
    memcpy(into.weights, <const char *> weights, into.size)
    return 0


cdef inline uint8_t *put_letters(uint8_t *out, Character **characters, Py_ssize_t count) noexcept:
    """Writes the first level."""
    cdef uint8_t shared = 0          # the first byte that the next letter may leave out
    cdef Level *own
    cdef Py_ssize_t at
    for at in range(count):
        own = &characters[at].levels[0]
        if own.weights[0] == shared:
            memcpy(out, own.weights + 1, WEIGHT_BYTES - 1)
            out += own.size - 1
            continue
        if shared:
            out[0] = BEFORE_LOWER_SCRIPT if own.weights[0] < shared else BEFORE_HIGHER_SCRIPT
            out += 1
        memcpy(out, own.weights, WEIGHT_BYTES)
        out += own.size
        shared = own.weights[0] if characters[at].shares_first_byte else 0
    return out


cdef inline uint8_t *put_level(uint8_t *out, Character **characters, Py_ssize_t count, int level) noexcept:
    """Writes the second or the third level."""
    cdef int commons = 0
    cdef Level *own
    cdef Py_ssize_t at
    for at in range(count):
        own = &characters[at].levels[level]
        if own.size:
            commons += own.commons_before
            if commons:
                out = put_run(out, commons, level - 1, False)
            memcpy(out, own.weights, WEIGHT_BYTES)
            out += own.size
            commons = 0
        commons += own.commons_after
    return put_run(out, commons, level - 1, True) if commons else out


cdef inline uint8_t *room(bytearray keys, Py_ssize_t used, Py_ssize_t size) except NULL:
    """Where `size` more bytes can be written."""
    if len(keys) <= used + size:
        PyByteArray_Resize(keys, 2 * (used + size) + 1)
    return <uint8_t *> PyByteArray_AS_STRING(keys) + used
