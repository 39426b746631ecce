"""The locks of open transactions at "read committed" (claims.pxd)."""
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp

from ..batch cimport Operation, operation_get
from ..sstable.block cimport KIND_DELETE, KIND_RANGE_DELETE
from ..cursors.cursor cimport compare_keys
from ..hashing cimport key_hash
from .read_set cimport (read_set_add_key, read_set_begin_range, read_set_free, read_set_has_key, read_set_has_range,
                        read_set_key, read_set_key_count, read_set_new, read_set_range, read_set_range_count)
from ..status cimport CONFLICT, INVALID, NO_OFFSET, fail

cdef size_t NO_LIMIT = <size_t> 1 << 40                 # claims stem from reads and writes, which have their own limits


cdef Claims *claims_new(uint64_t number) noexcept nogil:
    cdef Claims *claims = <Claims *> calloc(1, sizeof(Claims))
    if claims == NULL:
        return NULL
    claims.number = number
    claims.exclusive = read_set_new(NO_LIMIT, NO_LIMIT)
    claims.referenced = read_set_new(NO_LIMIT, NO_LIMIT)
    claims.shared = read_set_new(NO_LIMIT, NO_LIMIT)
    if claims.exclusive == NULL or claims.referenced == NULL or claims.shared == NULL:
        claims_free(claims)
        return NULL
    return claims


cdef void claims_free(Claims *claims) noexcept nogil:
    if claims != NULL:
        read_set_free(claims.exclusive)
        read_set_free(claims.referenced)
        read_set_free(claims.shared)
        free(claims)


# Whether one of the claimed ranges contains all of [start, stop).
cdef bint _covers_range(const ReadSet *keys, const char *start, size_t start_size, const char *stop,
                   size_t stop_size) noexcept nogil:
    cdef const char *key
    cdef const char *last
    cdef size_t key_size, last_size, i
    for i in range(read_set_range_count(keys)):
        read_set_range(keys, i, &key, &key_size, &last, &last_size)
        if compare_keys(key, key_size, start, start_size) <= 0 and (last == NULL or (
                stop != NULL and compare_keys(stop, stop_size, last, last_size) <= 0)):
            return True
    return False


# CONFLICT if an uncommitted transaction has written the key that this one wants to lock, as FOR UPDATE does.
cdef int _check_unwritten(const Claims *first, const Claims *own, const char *key, size_t key_size) noexcept nogil:
    cdef const Claims *claims = first
    cdef uint64_t hash_value = key_hash(key, key_size)
    while claims != NULL:
        if claims != own and read_set_has_key(claims.exclusive, key, key_size, hash_value):
            return fail(CONFLICT, "another open transaction has changed a row that this one locks; "
                        "run it again", NULL, claims.number)
        claims = claims.next
    return 0


# Whether the range contains exactly this key.
cdef inline bint _is_one_key(const char *key, size_t key_size, const char *stop, size_t stop_size) noexcept nogil:
    return stop != NULL and stop_size == key_size + 1 and stop[key_size] == 0 and memcmp(stop, key, key_size) == 0


# Adds the reads as shared claims, after checking that no uncommitted transaction has written to them.
cdef int _share_reads(const Claims *first, Claims *own, const ReadSet *reads) noexcept nogil:
    cdef const Claims *claims = first
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i, index
    cdef uint64_t hash_value
    cdef uint32_t slot
    cdef int status = 0
    for i in range(read_set_key_count(reads)):
        read_set_key(reads, i, &key, &key_size, &hash_value, &slot)
        status = _check_unwritten(first, own, key, key_size)
        if status < 0:
            return status
    while claims != NULL:
        for i in range(read_set_range_count(reads) if claims != own else 0):
            read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
            if _is_range_claimed(claims.exclusive, key, key_size, stop, stop_size):
                return fail(CONFLICT, "another open transaction has changed rows that this one locks; "
                            "run it again", NULL, claims.number)
        claims = claims.next
    for i in range(read_set_key_count(reads)):
        if status == 0:
            read_set_key(reads, i, &key, &key_size, &hash_value, &slot)
            if not read_set_has_key(own.shared, key, key_size, hash_value):
                status = read_set_add_key(own.shared, key, key_size, hash_value, slot)
    for i in range(read_set_range_count(reads)):
        if status == 0:
            read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
            if not _covers_range(own.shared, key, key_size, stop, stop_size):
                status = read_set_begin_range(own.shared, key, key_size, stop, stop_size, &index)
    return status


cdef int claims_add(const Claims *first, Claims *claims, const ReadSet *reads, const char *payload, size_t size
                    ) noexcept nogil:
    cdef const char *p = payload
    cdef const char *end = payload + size
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i, index
    cdef uint64_t hash_value
    cdef uint32_t slot
    cdef Operation operation
    cdef int status = _share_reads(first, claims, reads) if claims.locks_reads else 0
    for i in range(read_set_range_count(reads) if not claims.locks_reads else 0):
        read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
        if _is_one_key(key, key_size, stop, stop_size):
            status = _check_unwritten(first, claims, key, key_size)
            if status < 0:
                return status
    while p != end and status == 0:
        p = operation_get(p, end, &operation)
        if p == NULL:
            return fail(INVALID, "malformed batch", NULL, <uint64_t> NO_OFFSET)
        if operation.kind == KIND_RANGE_DELETE:
            status = read_set_begin_range(claims.exclusive, operation.key, operation.key_size, operation.value,
                                          operation.value_size, &index)
        else:
            status = read_set_add_key(claims.exclusive, operation.key, operation.key_size,
                                      key_hash(operation.key, operation.key_size), operation.slot)
    if claims.locks_reads:
        return status
    for i in range(read_set_range_count(reads)):
        if status == 0:
            read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
            if not _covers_range(claims.exclusive, key, key_size, stop, stop_size):
                status = read_set_begin_range(claims.exclusive, key, key_size, stop, stop_size, &index)
    for i in range(read_set_key_count(reads)):
        if status == 0:
            read_set_key(reads, i, &key, &key_size, &hash_value, &slot)
            if not read_set_has_key(claims.exclusive, key, key_size, hash_value):
                status = read_set_add_key(claims.referenced, key, key_size, hash_value, slot)
    return status


# Whether [start, stop) contains a claimed key, or overlaps a claimed range.
cdef bint _is_range_claimed(const ReadSet *keys, const char *start, size_t start_size, const char *stop,
                            size_t stop_size) noexcept nogil:
    cdef const char *key
    cdef const char *last
    cdef size_t key_size, last_size, i
    cdef uint64_t hash_value
    cdef uint32_t slot
    for i in range(read_set_key_count(keys)):
        read_set_key(keys, i, &key, &key_size, &hash_value, &slot)
        if compare_keys(start, start_size, key, key_size) <= 0 and (
                stop == NULL or compare_keys(key, key_size, stop, stop_size) < 0):
            return True
    for i in range(read_set_range_count(keys)):
        read_set_range(keys, i, &key, &key_size, &last, &last_size)
        if (stop == NULL or compare_keys(key, key_size, stop, stop_size) < 0) and (
                last == NULL or compare_keys(start, start_size, last, last_size) < 0):
            return True
    return False


cdef inline bint _is_shared(const Claims *claims, const char *key, size_t key_size, uint64_t hash_value) noexcept nogil:
    return claims.locks_reads and (read_set_has_key(claims.shared, key, key_size, hash_value)
                                   or read_set_has_range(claims.shared, key, key_size))


cdef int claims_check(const Claims *first, const Claims *own, const char *payload, size_t size) noexcept nogil:
    cdef const char *p
    cdef const char *end = payload + size
    cdef const Claims *claims = first
    cdef Operation operation
    cdef uint64_t hash_value
    cdef bint is_claimed
    while claims != NULL:
        p = payload if claims != own else end
        while p != end:
            p = operation_get(p, end, &operation)
            if p == NULL:
                return fail(INVALID, "malformed batch", NULL, <uint64_t> NO_OFFSET)
            if operation.kind == KIND_RANGE_DELETE:
                is_claimed = (_is_range_claimed(claims.exclusive, operation.key, operation.key_size, operation.value,
                                                operation.value_size)
                              or _is_range_claimed(claims.referenced, operation.key, operation.key_size,
                                                   operation.value, operation.value_size)
                              or _is_range_claimed(claims.shared, operation.key, operation.key_size, operation.value,
                                                   operation.value_size))
            else:
                hash_value = key_hash(operation.key, operation.key_size)
                is_claimed = (read_set_has_key(claims.exclusive, operation.key, operation.key_size, hash_value)
                              or read_set_has_range(claims.exclusive, operation.key, operation.key_size)
                              or _is_shared(claims, operation.key, operation.key_size, hash_value)
                              or (operation.kind == KIND_DELETE and read_set_has_key(
                                  claims.referenced, operation.key, operation.key_size, hash_value)))
            if is_claimed:
                return fail(CONFLICT, "another open transaction holds a row that this one changes; "
                            "run it again", NULL, claims.number)
        claims = claims.next
    return 0


cdef bint claims_cover(const Claims *claims, const char *key, size_t key_size, const char *stop,
                       size_t stop_size) noexcept nogil:
    if stop != NULL:
        return compare_keys(key, key_size, stop, stop_size) < 0 and _is_range_claimed(
            claims.exclusive, key, key_size, stop, stop_size)
    return (read_set_has_key(claims.exclusive, key, key_size, key_hash(key, key_size))
            or read_set_has_range(claims.exclusive, key, key_size))


cdef int claims_check_reads(const Claims *first, const Claims *own, const ReadSet *reads) noexcept nogil:
    cdef const Claims *claims = first
    cdef const char *key
    cdef const char *stop
    cdef size_t key_size, stop_size, i
    cdef uint64_t hash_value
    cdef uint32_t slot
    cdef bint is_claimed = False
    while claims != NULL:
        if claims.is_committing and claims != own:
            for i in range(read_set_key_count(reads)):
                read_set_key(reads, i, &key, &key_size, &hash_value, &slot)
                is_claimed = (is_claimed or read_set_has_key(claims.exclusive, key, key_size, hash_value)
                              or read_set_has_range(claims.exclusive, key, key_size))
            for i in range(read_set_range_count(reads)):
                read_set_range(reads, i, &key, &key_size, &stop, &stop_size)
                is_claimed = is_claimed or claims_cover(claims, key, key_size, stop, stop_size)
            if is_claimed:
                return fail(CONFLICT, "another transaction is committing a change of what this one read; "
                            "run it again", NULL, claims.number)
        claims = claims.next
    return 0


cdef uint64_t claims_holder(const Claims *first, const Claims *own, const char *key, size_t key_size) noexcept nogil:
    cdef const Claims *claims = first
    cdef uint64_t hash_value = key_hash(key, key_size)
    while claims != NULL:
        if claims != own and (read_set_has_key(claims.exclusive, key, key_size, hash_value)
                              or read_set_has_range(claims.exclusive, key, key_size)
                              or _is_shared(claims, key, key_size, hash_value)):
            return claims.number
        claims = claims.next
    return 0
