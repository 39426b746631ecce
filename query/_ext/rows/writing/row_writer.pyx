"""The one writer of rows, for all frontends: values become key, record and index entries in a transaction's write set.

    insert   defaults -> triggers -> generated columns -> NOT NULL, CHECK -> unique keys free? -> row, entries, parents
    update   the same for the columns that change; only the entries that differ are written; a new key moves the row
    delete   triggers -> entries, row -> children
    move     an update to another partition, in a table with triggers: query/tables/partition_writes.py

An Operation (write_rules.pyx) lists the steps that a change needs. Columns that no step reads stay bytes.

A unique key is free if a read through the transaction finds nothing. The commit validates that read, so if two
transactions write the same key, one of them fails. What can be decided only when the statement ends is recorded in
Unfinished, for statement_end.pyx: a key that an update finds taken (SET x = x + 1), an updated row under an
exclusion constraint, a missing parent, children of a removed row, and triggers AFTER a change. A call that raises may
leave some of its writes, and the caller rolls back to a mark.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject, Py_TYPE
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE
from libc.stdint cimport int64_t, uint32_t
from libc.stddef cimport size_t
from libc.stdlib cimport free
from libc.string cimport memcmp, memcpy

from phantomdb.core._ext.support import GiveUp
from phantomdb.core._ext.storage.sstable cimport KIND_DELETE, KIND_PUT
from phantomdb.core._ext.codec cimport (PREFIX_BYTES, Buffer, ValueBytes, buffer_append, buffer_byte, buffer_free,
                                        buffer_init, int_get, row_values, value_append)
from phantomdb.core._ext.support cimport checked
from phantomdb.core._ext.storage.transactions cimport TransactionCore, is_pessimistic
from phantomdb.core._ext.storage.concurrency cimport write_set_count, write_set_mark
from phantomdb.query._ext.rows.documents cimport Entries, entries_count, entries_free, entries_init, entry_at
from phantomdb.query._ext.rows cimport (ROWS_PREFIX, RowValues, add, differ, has_tag, is_taken, items_of, read_own,
                                        row_values_free, row_values_init)
from phantomdb.query._ext.values cimport RowExpression
from phantomdb.query._ext.rows.spilling cimport new_spool

cdef extern from "Python.h":
    Py_ssize_t PyUnicode_GET_LENGTH(object text) noexcept
    bint PyUnicode_CheckExact(object value) noexcept
    bint PyLong_CheckExact(object value) noexcept
    long long PyLong_AsLongLongAndOverflow(object value, int *overflow) except? -1

cdef enum:
    MAX_KNOWN_PARENTS = 10000

cdef bytes ROWS = bytes((ROWS_PREFIX,))


cdef inline bytes outer_key(const char *key, size_t size):
    """An internal key as Python's modules know it: without the prefix of the keyspace."""
    return PyBytes_FromStringAndSize(key + PREFIX_BYTES, size - PREFIX_BYTES)


cdef inline int put(TransactionCore core, bytes key, const char *value, size_t size) except -1:
    key = ROWS + key
    return add(core, KIND_PUT, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key), value, size)


cdef inline void clear(Entries *entries) noexcept nogil:
    entries.bytes.size = entries.ends.size = 0


cdef inline bint are_equal(const Buffer *one, const Buffer *other) noexcept nogil:
    return one.size == other.size and (one.size == 0 or memcmp(one.data, other.data, one.size) == 0)


cdef set keys_of(const Entries *entries):
    cdef const char *key
    cdef size_t size, i
    cdef set keys = set()
    for i in range(entries_count(entries)):
        entry_at(entries, i, &key, &size)
        keys.add(PyBytes_FromStringAndSize(key, size))
    return keys


cdef inline bint asks_layout(IndexRule index) noexcept:
    """Whether the entries are those of IndexLayout.new_entries() and stored_entries(), with values of their own."""
    return index.columns is None and index.documents is None and not index.is_unique


cdef dict new_entries(RowWriter writer, IndexRule index, Work *work):
    return index.layout.new_entries(writer.core, writer.format.decode(&work.now, index.inputs), writer.row_key(work))


cdef dict stored_entries(RowWriter writer, IndexRule index, bytes row_key, Work *work):
    return index.layout.stored_entries(writer.core, writer.format.decode(&work.before, index.inputs), row_key)


cdef int write_entries(TransactionCore core, dict old, dict new) except -1:
    """Replaces some entries by others, and leaves those alone that are the same. Either may be None."""
    cdef char storage[KEY_STACK_BYTES]
    cdef Buffer whole
    cdef bytes key, value
    buffer_init(&whole, storage, KEY_STACK_BYTES)
    try:
        checked(buffer_byte(&whole, ROWS_PREFIX))
        for key in old or ():
            if new is None or key not in new:
                whole.size = PREFIX_BYTES
                checked(buffer_append(&whole, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key)))
                add(core, KIND_DELETE, whole.data, whole.size, NULL, 0)
        if new is not None:
            for key, value in new.items():
                if old is None or old.get(key) != value:
                    whole.size = PREFIX_BYTES
                    checked(buffer_append(&whole, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key)))
                    add(core, KIND_PUT, whole.data, whole.size, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
    finally:
        buffer_free(&whole)
    return 0


cdef tuple decided(tuple triggers, object routines, object new, object old):
    """The triggers AFTER the change of a row, with each WHEN tested that cannot wait for the end of the statement."""
    for trigger in triggers:
        if trigger.has_changing_when:
            return tuple([one.decided(routines, new, old) for one in triggers])
    return triggers


cdef object noted(RowWriter writer, object sequence, object value):
    """Records a value that a row has got from a sequence, and returns it."""
    writer.numbers.note(sequence, value)
    if writer.taken is not None:
        writer.taken.append((sequence, value))
    return value


@cython.final
cdef class Unfinished:
    """What the writers of a statement leave for its end."""

    def __cinit__(self):
        self.waiting, self.changes = new_spool("constraints"), new_spool("triggers")
        self.cascades, self.orphans = new_spool("constraints"), new_spool("constraints")
        self.excluded, self.departures, self.announced = new_spool("constraints"), new_spool("constraints"), {}


@cython.freelist(4)
cdef class RowWriter:
    """Writes the rows of one table in one statement."""

    def __init__(self, RowRules rules not None, TransactionCore core not None, rows, numbers, Unfinished unfinished):
        self.start(rules, core, rows, numbers)
        self.unfinished, self.routines = unfinished, None if rows is None else rows.routines

    cdef int start(self, RowRules rules, TransactionCore core, object rows, object numbers) except -1:
        self.rules, self.format, self.core, self.rows, self.numbers = rules, rules.format, core, rows, numbers
        self.validates, self.view_checks, self.routines = True, (), None
        return 0

    cdef int begin(self, Work *work, bint has_many) except -1:
        entries_init(&work.entries)
        entries_init(&work.replaced)
        buffer_init(&work.entries.bytes, work.entry_storage, WORK_STACK_BYTES)
        buffer_init(&work.entries.ends, work.end_storage, ENDS_STACK_BYTES)
        buffer_init(&work.key, work.key_storage, WORK_STACK_BYTES)
        buffer_init(&work.record, work.record_storage, WORK_STACK_BYTES)
        buffer_init(&work.old, work.old_storage, WORK_STACK_BYTES)
        buffer_init(&work.loaded, NULL, 0)
        work.hashes.slots, work.hashes.size, work.hashes.count = NULL, 0, 0
        row_values_init(&work.before, 0)
        row_values_init(&work.now, self.format.count)
        row_values_init(&work.before, self.format.count)
        self.core.require_open()
        work.written = &work.hashes if has_many and write_set_count(self.core.writes) == 0 else NULL
        work.mark, work.is_disturbed, work.reads_key = write_set_mark(self.core.writes), False, True
        self.free_keys = FreeKeys() if has_many else None
        self.known_parents = set() if has_many else None
        return 0

    cdef void end(self, Work *work) noexcept:
        entries_free(&work.entries)
        entries_free(&work.replaced)
        buffer_free(&work.key)
        buffer_free(&work.record)
        buffer_free(&work.old)
        buffer_free(&work.loaded)
        row_values_free(&work.now)
        row_values_free(&work.before)
        free(work.hashes.slots)

    cdef Unfinished later(self):
        if self.unfinished is None:
            self.unfinished = Unfinished.__new__(Unfinished)
        return self.unfinished

    cpdef int announce(self, Operation operation) except -1:
        """Says that the statement makes this kind of change. Its triggers FOR EACH STATEMENT run once: now, or at its
        end."""
        if operation.for_statement:
            self.announce_all((operation,))
        return 0

    def announce_all(self, operations):
        cdef dict announced = self.later().announced
        cdef Operation operation
        for operation in operations:
            for trigger, event in operation.for_statement:
                if trigger.is_before and (trigger, event) not in announced:
                    announced[trigger, event] = None
                    trigger.fire_once(self.routines, event)
        for operation in reversed(operations):
            for item in operation.for_statement:
                announced[item] = None

    cdef bint is_disturbed(self, Work *work) except -1:
        """Whether a trigger or function has written since this was last asked. Then nothing is known any more."""
        if write_set_mark(self.core.writes) == work.mark:
            return False
        work.mark, work.is_disturbed, work.written = write_set_mark(self.core.writes), True, NULL
        self.known_parents = None
        return True

    # ---------------------------------------------------------------- values

    cdef bint are_final(self, Operation operation, tuple values, bint is_raw) except -1:
        """Whether the given values are all there is to do: none is DEFAULT, or a NULL that its column refuses.
        `is_raw`: they have not been converted, and must have exactly the classes of their columns."""
        cdef const ColumnRule *rule
        cdef bint is_final = True
        cdef int overflow = 0
        cdef int64_t number
        cdef uint32_t i
        if PyTuple_GET_SIZE(values) < operation.width:
            raise ValueError(f"{len(values)} values for {operation.width} columns")
        for i in range(operation.width):
            rule = &self.rules.columns[operation.position_array[i]]
            value = <object> PyTuple_GET_ITEM(values, i)
            if value is None or value is self.rules.default_mark:
                is_final = is_final and value is None and rule.is_nullable
            elif is_raw and (<PyObject *> Py_TYPE(value) != rule.value_class or (
                    rule.limit >= 0 and PyUnicode_CheckExact(value) and PyUnicode_GET_LENGTH(value) > rule.limit)):
                raise GiveUp("a value needs a conversion")
            elif rule.limit >= 0 and PyLong_CheckExact(value):           # one plan serves integers of all sizes
                number = PyLong_AsLongLongAndOverflow(value, &overflow)
                if overflow or not -rule.limit - 1 <= number <= rule.limit:
                    raise self.rules.out_of_range(operation.position_array[i])
        return is_final

    def default(self, Py_ssize_t position):
        if not 0 <= position < self.format.count:
            raise IndexError(f"a row of {self.format.count} has no position {position}")
        return self.default_at(position)

    cdef object default_at(self, Py_ssize_t position):
        cdef RowExpression expression = self.rules.defaults[position]
        cdef object sequence = self.rules.sequences[position]
        if sequence is None:
            return None if expression is None else expression.value(())
        return noted(self, sequence, self.numbers.next(sequence))

    cdef bint complete(self, Operation operation, list row, list old, Work *work) except -1:
        """Makes `row` the one to store in place of `old`, and checks it on its own. False: a trigger suppresses it."""
        if not self.propose(operation, row, old):
            return False
        self.check(operation, row, old, work)
        return True

    cdef bint propose(self, Operation operation, list row, list old) except -1:
        """Gives `row` its defaults, and passes it through the triggers BEFORE the change. False: one suppresses it."""
        cdef RowRules rules = self.rules
        cdef Py_ssize_t position, serial = -1
        for position in operation.writes:
            if row[position] is not rules.default_mark:
                continue
            if position == rules.placed_serial:             # it needs the other defaults
                serial = position
            else:
                row[position] = self.default_at(position)
        if serial >= 0:
            row[serial] = noted(self, rules.sequences[serial], rules.next_serial(self.core, self.numbers, row))
        if rules.collection is not None:
            row[0], row[1] = rules.collection.completed(row[0], row[1], old, validates=self.validates)
        for trigger in operation.before:
            if (returned := trigger.fire(self.routines, row, old)) is None:
                return False
            row[:] = returned
            if len(row) != self.format.count:
                raise ValueError(f"{len(row)} values for a row of {self.format.count}")
        return True

    cdef int check(self, Operation operation, list row, list old, Work *work) except -1:
        """Computes the generated columns of a proposed row, and checks the row on its own."""
        cdef RowRules rules = self.rules
        cdef RowExpression expression
        cdef Py_ssize_t position
        for position, expression in operation.generated:
            row[position] = expression.value(row)
        if self.view_checks and self.view_checks[0][0] is None:          # row security: see set_checks()
            self.view_checks[0][1]("insert" if old is None else "update", True, row)
        for position in operation.writes:
            if row[position] is None and not rules.columns[position].is_nullable:
                raise rules.null_value(position, self.failing(operation, row, old, work))
        if operation.in_partitions is not None and len(operation.checks) > 1:
            operation = operation.in_partitions.of(row) or operation
        for name, expression in operation.checks:
            if expression.value(row) is False:
                raise rules.failed_check(name, self.failing(operation, row, old, work))
        for name, shows in self.view_checks:
            if name is not None and shows(row) is not True:
                raise rules.hidden_by_view(name, row)
        return 0

    cdef list failing(self, Operation operation, list row, list old, Work *work):
        """The whole of a new row, for an error's message."""
        cdef list whole = row if old is None else self.format.decode(&work.before, None)
        for position in operation.writes:
            whole[position] = row[position]
        return whole

    cdef int encode(self, object values, tuple positions, bint is_row, list old, RowValues *out) except -1:
        """Sets the bytes at `positions`. `values`: one for each of them, or with `is_row` a whole row. Those that are
        the very objects in `old` keep their bytes."""
        cdef PyObject **items = items_of(values)
        cdef const char *unplaced = <const char *> out      # stands for "in out.bytes" until they have stopped growing
        cdef const char *p
        cdef ValueBytes *item
        cdef Py_ssize_t i, position
        cdef size_t start
        out.bytes.size = 0
        for i in range(PyTuple_GET_SIZE(positions)):
            position = <object> PyTuple_GET_ITEM(positions, i)
            value, item, start = <object> items[position if is_row else i], &out.items[position], out.bytes.size
            if value is None:
                item.data, item.size = NULL, 0
            elif old is None or value is not old[position]:
                value_append(self.format.kinds[position], value, &out.bytes)
                item.data, item.size = unplaced, out.bytes.size - start
        p = out.bytes.data
        for position in positions:
            item = &out.items[position]
            if item.data == unplaced:
                item.data = p
                p += item.size
        return 0

    cdef object new_row(self, Operation operation, tuple values, bint is_raw, Work *work):
        """Puts a row to insert into `work.now`, and returns a sequence that begins with its values. None: a trigger
        suppresses it."""
        cdef list row
        cdef uint32_t i
        if self.are_final(operation, values, is_raw) and operation.is_whole and not (
                operation.has_steps or self.view_checks):
            row_values(self.format.kinds, values, self.format.count, work.now.items, &work.now.bytes)
            return values
        row = [self.rules.default_mark] * self.format.count
        for i in range(operation.width):
            row[operation.position_array[i]] = values[i]
        if not self.complete(operation, row, None, work):
            return None
        self.encode(row, operation.writes, True, None, &work.now)
        return row

    # ---------------------------------------------------------------- keys

    cdef int put_key(self, Work *work, object row_id) except -1:
        """Makes `work.key` the key of `work.now`."""
        if self.rules.row_key_of is not None:
            row = self.format.decode(&work.now, self.rules.key_positions)
            return self.set_key(work, self.rules.row_key_of(row, row_id))
        work.key.size = 0
        return checked(self.format.put_key(&work.now, row_id if self.format.has_hidden_key else 0, &work.key))

    cdef object new_row_id(self):
        """The hidden key for one new row; None: the table has a primary key."""
        return self.numbers.next_row_ids(self.rules.number, 1).start if self.format.has_hidden_key else None

    cdef int set_key(self, Work *work, bytes row_key) except -1:
        work.key.size = 0
        checked(buffer_append(&work.key, self.format.start, self.format.start_size))
        return checked(buffer_append(&work.key, PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key)))

    cdef bytes row_key(self, Work *work):
        return PyBytes_FromStringAndSize(work.key.data + self.format.start_size, work.key.size - self.format.start_size)

    cdef bytes holder(self, IndexRule index, const char *key, size_t size):
        """The row key of the row that has a unique key; `index` None: the primary key. A row that has expired is
        removed instead."""
        cdef char storage[KEY_STACK_BYTES]
        cdef Buffer value
        cdef bytes other
        if self.rules.has_equal_keys if index is None else index.has_equal_keys:
            other = self.rules.holder(self.core, None if index is None else index.layout, outer_key(key, size))
        elif index is None:
            other = key[self.format.start_size:size] if read_own(self.core, key, size, True, NULL) else None
        else:
            buffer_init(&value, storage, KEY_STACK_BYTES)
            try:
                other = value.data[:value.size] if read_own(self.core, key, size, True, &value) else None
            finally:
                buffer_free(&value)
        if other is not None and self.rules.expires and self.rules.sweep(self.rows, other, self.later()):
            return None
        return other

    cdef bytes arbiter_of(self, Operation operation, int64_t arbiter, Work *work):
        """The row key of a row that shares a key of the index `arbiter` with `work.now`."""
        cdef size_t skipped = self.format.start_size, size, i
        cdef const char *key
        cdef IndexRule index
        for index in operation.indexes:
            if index.number == arbiter:
                clear(&work.replaced)
                index.gather(self.format, &work.now, work.key.data + skipped, work.key.size - skipped, &work.replaced)
                for i in range(entries_count(&work.replaced)):
                    if entry_at(&work.replaced, i, &key, &size) and (
                            other := self.holder(index, key, size)) is not None:
                        return other
        for exclusion in operation.exclusions:
            if exclusion.number == arbiter and (
                    found := exclusion.holder(self.core, self.rows, self.format.decode(&work.now, exclusion.inputs))):
                return found[0]
        return None

    cdef bytes exclude(self, Operation operation, int64_t arbiter, Work *work):
        """Checks the row to insert against the exclusion constraints. Returns as add_row()."""
        cdef bint is_arbiter
        cdef bytes other
        work.written = NULL                                 # a check may remove expired rows
        for exclusion in operation.exclusions:
            is_arbiter = arbiter == ANY_ARBITER or arbiter == exclusion.number
            if exclusion.is_deferrable and not is_arbiter:
                self.later().excluded.append((exclusion, self.row_key(work)))
                continue
            row = self.format.decode(&work.now, exclusion.inputs)
            if (found := exclusion.holder(self.core, self.rows, row)) is None:
                continue
            if is_arbiter:
                return found[0]
            if arbiter >= 0 and (other := self.arbiter_of(operation, arbiter, work)) is not None:
                return other
            raise exclusion.violation(row, found[1])
        return None

    cdef int claim(self, IndexRule index, const char *key, size_t size, bint waits, Work *work) except -1:
        """Writes a unique entry of the updated row whose key and record are in `work`."""
        cdef bytes row_key = self.row_key(work), other = self.holder(index, key, size)
        if other is None or other == row_key:
            return add(self.core, KIND_PUT, key, size, PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key))
        item = self.rules, index, outer_key(key, size), row_key, row_key, work.record.data[:work.record.size]
        if waits:
            self.later().waiting.append(item)
        else:
            self.write_waiting(*item[1:])
        return 0

    def write_waiting(self, IndexRule index, bytes key not None, bytes value not None, bytes row_key not None,
                      bytes record not None):
        cdef bytes whole = ROWS + key, other = None
        if value and (index is None or index.is_unique):
            other = self.holder(index, PyBytes_AS_STRING(whole), PyBytes_GET_SIZE(whole))
        if other is None and index is None:
            put_row(self.core, self.rules, whole, len(whole), value, len(value), NULL, 0)
            return
        if other is None or (index is not None and other == row_key):
            put(self.core, key, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
            return
        row = self.rules.written_row(self.core, row_key, record)
        if index is None:
            raise self.rules.duplicate_row(self.core, key, row)
        self.rules.share_key(self.core, self.rows, index.layout, key, row)
        put(self.core, key + row_key, NULL, 0)

    cdef int remove_entry(self, IndexRule index, const char *key, size_t size, bint is_unique, bytes row_key) except -1:
        cdef bint is_own = True
        cdef Buffer owner
        cdef bytes shared
        if is_unique and index.owns_by_value:
            buffer_init(&owner, NULL, 0)
            try:
                is_own = read_own(self.core, key, size, True, &owner) and owner.data[:owner.size] == row_key
            finally:
                buffer_free(&owner)
        if is_own:
            return add(self.core, KIND_DELETE, key, size, NULL, 0)
        shared = key[:size] + row_key
        return add(self.core, KIND_DELETE, PyBytes_AS_STRING(shared), PyBytes_GET_SIZE(shared), NULL, 0)

    # ---------------------------------------------------------------- rows as bytes

    cdef bytes add_row(self, Operation operation, object row_id, int64_t arbiter, Work *work):
        cdef TransactionCore core = self.core
        cdef const ValueBytes *value
        cdef const char *row_key
        cdef const char *key
        cdef size_t row_key_size, size, first, i
        cdef int64_t number = 0
        cdef bint is_suspect = self.rules.has_equal_keys
        cdef IndexRule index
        cdef ReferenceRule reference
        cdef bytes other
        cdef set shared = None                              # entries whose deferred constraint is violated for now
        cdef list asked = None                              # of the indexes whose layouts make them
        operation = operation.for_row(&work.now, NULL)
        self.is_disturbed(work)
        self.put_key(work, row_id)
        if self.free_keys is not None and not self.format.has_hidden_key and not is_suspect:
            if self.rules.has_number_key:
                value = &work.now.items[self.format.key_positions[0]]
                checked(int_get(value.data, value.size, &number))
            is_suspect = self.free_keys.is_taken(core, work.key.data, work.key.size, number, self.rules.has_number_key,
                                                 work.written)
        elif not self.format.has_hidden_key:
            is_suspect = True
        if is_suspect:
            work.written = NULL
            if (other := self.holder(None, work.key.data, work.key.size)) is not None:
                if arbiter == ANY_ARBITER or arbiter == self.rules.number or (
                        arbiter >= 0 and (other := self.arbiter_of(operation, arbiter, work)) is not None):
                    return conflicting(self, work.key.data, work.key.size, other)
                raise self.rules.duplicate_row(core, outer_key(work.key.data, work.key.size),
                                               self.format.decode(&work.now, None))
        row_key, row_key_size = work.key.data + self.format.start_size, work.key.size - self.format.start_size
        clear(&work.entries)
        for index in operation.indexes:
            if asks_layout(index):
                asked = [*(asked or ()), new_entries(self, index, work)]
                continue
            first = entries_count(&work.entries)
            index.gather(self.format, &work.now, row_key, row_key_size, &work.entries)
            for i in range(first, entries_count(&work.entries) if index.is_unique else 0):
                if not entry_at(&work.entries, i, &key, &size) or not (
                        index.has_equal_keys or is_taken(core, key, size, work.written)):
                    continue
                work.written = NULL
                if (other := self.holder(index, key, size)) is None:
                    continue
                if arbiter == ANY_ARBITER or arbiter == index.number or (
                        arbiter >= 0 and (other := self.arbiter_of(operation, arbiter, work)) is not None):
                    return conflicting(self, key, size, other)
                self.rules.share_key(core, self.rows, index.layout, outer_key(key, size),
                                     self.format.decode(&work.now, None))
                shared = {i, *(shared or ())}
        if operation.exclusions and (other := self.exclude(operation, arbiter, work)) is not None:
            return other
        work.record.size = 0
        checked(self.format.put_record(&work.now, &work.record))
        put_row(core, self.rules, work.key.data, work.key.size, work.record.data, work.record.size, NULL, 0)
        for i in range(entries_count(&work.entries)):
            if not entry_at(&work.entries, i, &key, &size):
                add(core, KIND_PUT, key, size, NULL, 0)
            elif shared is None or i not in shared:
                add(core, KIND_PUT, key, size, row_key, row_key_size)
            else:
                put(core, outer_key(key, size) + self.row_key(work), NULL, 0)
        if asked is not None:
            for entries in asked:
                write_entries(core, None, entries)
        for reference in operation.parents:
            self.require_parent(reference, work)
        self.note_change(operation, &work.now, NULL, work)
        return None

    cdef int replace_row(self, Operation operation, bytes row_key, bint waits, Work *work) except -1:
        """`row_key` None: move_row() has removed the old row with its entries."""
        cdef bint is_removed = row_key is None, moves = is_removed, is_blocked = False
        cdef ReferenceRule reference
        cdef IndexRule index
        cdef bytes key, record
        operation = operation.for_row(&work.now, NULL if is_removed else &work.before)
        work.written, work.record.size = NULL, 0
        checked(self.format.put_record(&work.now, &work.record))
        if is_removed:
            self.put_key(work, self.new_row_id())
        elif operation.sets_key and differ(self.rules.key_positions, &work.before, &work.now):
            self.put_key(work, self.rules.layout.row_id(row_key) if self.format.has_hidden_key else None)
            moves = self.row_key(work) != row_key
        else:
            self.set_key(work, row_key)
        if moves and not is_removed:
            key = self.format.prefix + row_key
            drop_row(self.core, self.rules, key, len(key), work.stored, work.stored_size, &work.record)
        if moves:
            is_blocked = self.holder(None, work.key.data, work.key.size) is not None
        if is_blocked:
            if not waits:
                raise self.rules.duplicate_row(self.core, outer_key(work.key.data, work.key.size),
                                               self.format.decode(&work.now, None))
            record = work.record.data[:work.record.size]
            self.later().waiting.append((self.rules, None, outer_key(work.key.data, work.key.size), record,
                                         self.row_key(work), record))
        for index in operation.indexes:
            if moves or differ(index.inputs, &work.before, &work.now):
                self.exchange(index, row_key, moves, is_blocked, waits, work)
        if not is_blocked:
            put_row(self.core, self.rules, work.key.data, work.key.size, work.record.data, work.record.size,
                    work.stored, 0 if moves else work.stored_size)
        for exclusion in operation.exclusions:
            if moves or differ(exclusion.inputs, &work.before, &work.now):
                self.later().excluded.append((exclusion, self.row_key(work)))
        for reference in operation.parents:                 # a deferred check finds its row by the key
            if is_removed or differ(reference.child_positions, &work.before, &work.now) or (
                    moves and reference.is_deferrable):
                self.require_parent(reference, work)
        for reference in operation.children:
            if differ(reference.parent_positions, &work.before, &work.now):
                self.depart(reference, &work.before, &work.now)
        return self.note_change(operation, &work.now, NULL if is_removed else &work.before, work)

    cdef int exchange(self, IndexRule index, bytes row_key, bint moves, bint is_blocked, bint waits,
                      Work *work) except -1:
        """Replaces the entries of an updated row in one index. `is_blocked`: its new row key is still another row's."""
        cdef size_t skipped = self.format.start_size, size, i
        cdef const char *key
        cdef bint is_unique
        cdef set kept = None
        if asks_layout(index):
            old = None if row_key is None else stored_entries(self, index, row_key, work)
            new = new_entries(self, index, work)
            if not is_blocked:
                return write_entries(self.core, old, new)
            for entry, value in new.items():
                self.later().waiting.append((self.rules, index, entry, value, self.row_key(work), b""))
            return write_entries(self.core, old, None)
        clear(&work.replaced)
        clear(&work.entries)
        if row_key is not None:
            index.gather(self.format, &work.before, PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key),
                         &work.replaced)
        index.gather(self.format, &work.now, work.key.data + skipped, work.key.size - skipped, &work.entries)
        if not moves:
            if are_equal(&work.replaced.bytes, &work.entries.bytes) and are_equal(&work.replaced.ends,
                                                                                  &work.entries.ends):
                return 0
            if entries_count(&work.replaced) > 1 or entries_count(&work.entries) > 1:
                kept = keys_of(&work.replaced) & keys_of(&work.entries)
        for i in range(entries_count(&work.replaced)):
            is_unique = entry_at(&work.replaced, i, &key, &size)
            if kept is None or key[:size] not in kept:
                self.remove_entry(index, key, size, is_unique, row_key)
        for i in range(entries_count(&work.entries)):
            is_unique = entry_at(&work.entries, i, &key, &size)
            if kept is not None and key[:size] in kept:
                continue
            if is_blocked:
                new_key = self.row_key(work)
                self.later().waiting.append((self.rules, index, outer_key(key, size), new_key if is_unique else b"",
                                             new_key, work.record.data[:work.record.size] if is_unique else b""))
            elif is_unique:
                self.claim(index, key, size, waits, work)
            else:
                add(self.core, KIND_PUT, key, size, NULL, 0)
        return 0

    cdef int remove_row(self, Operation operation, bytes row_key, tuple indexes, Work *work) except -1:
        """`indexes`: those that still have its entries; all, if the operation differs by partition."""
        cdef ReferenceRule reference
        cdef IndexRule index
        cdef const char *key
        cdef bint is_unique
        cdef size_t size, i
        if operation.in_partitions is not None:
            operation = operation.for_row(&work.before, NULL)
            indexes = operation.indexes
        for index in indexes:
            if asks_layout(index):
                write_entries(self.core, stored_entries(self, index, row_key, work), None)
                continue
            clear(&work.entries)
            index.gather(self.format, &work.before, PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key),
                         &work.entries)
            for i in range(entries_count(&work.entries)):
                is_unique = entry_at(&work.entries, i, &key, &size)
                self.remove_entry(index, key, size, is_unique, row_key)
        self.set_key(work, row_key)
        drop_row(self.core, self.rules, work.key.data, work.key.size, work.stored, work.stored_size, NULL)
        for reference in operation.children:
            self.depart(reference, &work.before, NULL)
        return self.note_change(operation, NULL, &work.before, work)

    # ---------------------------------------------------------------- what a change entails

    cdef int require_parent(self, ReferenceRule reference, Work *work) except -1:
        """Records the row in `work` as an orphan unless its parent exists. The commit validates that it does."""
        cdef char storage[KEY_STACK_BYTES]
        cdef Buffer key
        cdef int state
        buffer_init(&key, storage, KEY_STACK_BYTES)
        try:
            state = reference.put_parent_key(&work.now, &key)
            if state == 0 or (self.known_parents is not None and key.data[:key.size] in self.known_parents):
                return 0
            if state == 1 and (reference.parent_exists(self.core, self.rows, outer_key(key.data, key.size))
                               if reference.asks_python else has_parent(self.core, key.data, key.size)):
                if self.known_parents is not None and not reference.asks_python:
                    if len(self.known_parents) >= MAX_KNOWN_PARENTS:
                        self.known_parents.clear()
                    self.known_parents.add(key.data[:key.size])
                return 0
        finally:
            buffer_free(&key)
        self.later().orphans.append((reference, self.row_key(work)))
        return 0

    cdef int depart(self, ReferenceRule reference, const RowValues *before, const RowValues *now) except -1:
        """Records that a parent no longer has its values, if it may have children. `now` NULL: it was deleted."""
        if self.known_parents:
            self.known_parents.clear()
        if reference.of_parent is not None and not (<object> reference).always_fires:
            if reference.of_parent.has_null(before):
                return 0
            start, stop = reference.range_of(before)
            if now == NULL and (reference.cascades or reference.sets_null or reference.sets_default):
                self.later().cascades.append((reference, start, stop, self.format.decode(
                    before, reference.parent_positions) if reference.sets_default else None))
                return 0
            if not (self.unfinished is not None and self.unfinished.waiting) and not reference.children_between(
                    self.core, start, stop, 1):
                return 0
        old = self.format.decode(before, reference.parent_positions)
        new = None if now == NULL else self.format.decode(now, reference.parent_positions)
        if reference.asks_python and (now != NULL or (self.routines is not None and self.routines.is_replica)):
            reference.note_abandoned(self.core, old, new)
        if (departure := reference.departure(old, new)) is not None:
            self.later().departures.append((reference, departure))
        return 0

    cdef int note_change(self, Operation operation, const RowValues *now, const RowValues *before,
                         Work *work) except -1:
        """Ends the change of one row."""
        if before == NULL:
            self.rules.counts.inserted += 1
        elif now == NULL:
            self.rules.counts.deleted += 1
        else:
            self.rules.counts.updated += 1
        work.mark = write_set_mark(self.core.writes)
        if operation.after_row:
            new = None if now == NULL else tuple(self.format.decode(now, None))
            old = None if before == NULL else tuple(self.format.decode(before, None))
            self.later().changes.append((decided(operation.after_row, self.routines, new, old), new, old))
        return 0

    # ---------------------------------------------------------------- stored rows

    cdef bint read_row(self, bytes row_key, bytes record, Work *work) except -1:
        """Reads the row at `row_key` into `work.before`."""
        self.is_disturbed(work)
        work.old.size = 0
        if record is None or work.is_disturbed:
            self.set_key(work, row_key)
            if read_own(self.core, work.key.data, work.key.size, False, &work.old) == 0:
                return False
            work.stored, work.stored_size = work.old.data, work.old.size
        else:
            work.stored, work.stored_size = PyBytes_AS_STRING(record), PyBytes_GET_SIZE(record)
        if has_tag(work.stored, work.stored_size):
            read_tagged(self.core, self.rules, row_key, work.stored, work.stored_size, work.reads_key, &work.before,
                        &work.loaded)
        else:
            checked(self.format.read(PyBytes_AS_STRING(row_key), PyBytes_GET_SIZE(row_key), work.stored,
                                     work.stored_size, work.reads_key, &work.before))
        return True

    cdef int require_same(self, bytes row_key, Work *work) except -1:
        """Refuses to go on with the row of read_row() if a trigger or function has changed it since."""
        if self.is_disturbed(work):
            self.set_key(work, row_key)
            work.record.size = 0
            if not read_own(self.core, work.key.data, work.key.size, False, &work.record) or (
                    work.record.size != work.stored_size or memcmp(work.record.data, work.stored, work.stored_size)):
                raise self.rules.changed_meanwhile()
        return 0

    cdef bint update_row(self, Operation operation, bytes row_key, tuple values, bint waits, Work *work) except -1:
        """Changes the row of read_row(). `waits`: its unique keys need not be free until the statement ends."""
        cdef list row, old
        cdef uint32_t i
        memcpy(work.now.items, work.before.items, self.format.count * sizeof(ValueBytes))
        if self.are_final(operation, values, False) and not (operation.has_steps or self.view_checks):
            self.encode(values, operation.positions, False, None, &work.now)
        else:
            old = self.format.decode(&work.before, None if self.view_checks else operation.reads)
            row = old[:]
            for i in range(operation.width):
                row[operation.position_array[i]] = values[i]
            if not self.propose(operation, row, old):
                return False
            if operation.move is not None and operation.move.is_needed(row, old):
                return self.move_row(operation.move, row_key, row, old, waits, work)
            self.check(operation, row, old, work)
            self.encode(row, operation.writes, True, old, &work.now)
        self.require_same(row_key, work)
        self.replace_row(operation, row_key, waits, work)
        return True

    cdef bint move_row(self, object move, bytes row_key, list row, list old, bint waits, Work *work) except -1:
        """Replaces the row of read_row() with `row`, which belongs to another partition. False: a trigger keeps the old
        row, or suppresses the new one."""
        cdef Operation leaving = move.leaving, arriving = move.arriving
        cdef ReferenceRule reference
        self.require_same(row_key, work)
        if not self.delete_row(leaving, row_key, None, leaving.indexes, True, work):
            return False
        if not self.propose(arriving, row, None):
            for reference in arriving.children:
                self.depart(reference, &work.before, NULL)
            return False
        self.check(arriving, row, old, work)
        self.encode(row, arriving.writes, True, None, &work.now)
        self.is_disturbed(work)
        self.replace_row(arriving, None, waits, work)
        return True

    cdef bint delete_row(self, Operation operation, bytes row_key, bytes record, tuple indexes, bint reads,
                         Work *work) except -1:
        """`reads`: the caller wants the row in `work.before`."""
        if not (reads or record is None or indexes or operation.before or operation.children or operation.after_row
                or work.is_disturbed or self.is_disturbed(work)):
            work.stored, work.stored_size = PyBytes_AS_STRING(record), PyBytes_GET_SIZE(record)
        elif not self.read_row(row_key, record, work):
            return False
        if operation.before:
            old = tuple(self.format.decode(&work.before, None))
            for trigger in operation.before:
                if trigger.fire(self.routines, None, old) is None:
                    return False
            self.require_same(row_key, work)
        self.remove_row(operation, row_key, indexes, work)
        return True

    # ---------------------------------------------------------------- one row at a time, for Python

    def insert_one(self, Operation operation not None, tuple values not None, row_id=None, arbiter=None):
        cdef Work work
        self.announce(operation)
        try:
            self.begin(&work, False)
            if (row := self.new_row(operation, values, False, &work)) is None:
                return None
            other = self.add_row(operation, self.new_row_id() if row_id is None else row_id,
                                 NO_ARBITER if arbiter is None else arbiter, &work)
            return (self.row_key(&work), tuple(row[:self.format.count])) if other is None else (other, None)
        finally:
            self.end(&work)

    def update_one(self, Operation operation not None, bytes row_key not None, tuple values not None, tuple returned):
        cdef Work work
        self.announce(operation)
        try:
            self.begin(&work, False)
            if not (self.read_row(row_key, None, &work) and self.update_row(operation, row_key, values, True, &work)):
                return None
            return self.row_key(&work), tuple(self.format.decode(&work.now, returned))
        finally:
            self.end(&work)

    def delete_one(self, Operation operation not None, bytes row_key not None):
        cdef Work work
        self.announce(operation)
        try:
            self.begin(&work, False)
            return self.delete_row(operation, row_key, None, operation.indexes, False, &work)
        finally:
            self.end(&work)

    def completed(self, Operation operation not None, values):
        cdef list row = list(values)
        if len(row) != self.format.count:
            raise ValueError(f"{len(row)} values for a row of {self.format.count}")
        return tuple(row) if self.complete(operation, row, None, NULL) else None

    def encoded(self, rows, first_id=None):
        cdef Work work
        cdef list pairs = []
        cdef tuple row
        try:
            self.begin(&work, False)
            for row in rows:
                if PyTuple_GET_SIZE(row) != self.format.count:
                    raise ValueError(f"{len(row)} values for a row of {self.format.count}")
                row_values(self.format.kinds, row, self.format.count, work.now.items, &work.now.bytes)
                self.put_key(&work, None if first_id is None else first_id + len(pairs))
                work.record.size = 0
                checked(self.format.put_record(&work.now, &work.record))
                pairs.append((outer_key(work.key.data, work.key.size), work.record.data[:work.record.size]))
            return pairs
        finally:
            self.end(&work)


cdef bytes conflicting(RowWriter writer, const char *key, size_t size, bytes other):
    """Returns the row key `other` for ON CONFLICT, once nobody is deleting the key. Only the intents in this engine are
    looked at: a request for each row would cost more than the statement."""
    cdef TransactionCore core = writer.core
    if core.engine.intents != NULL and not (core.engine.has_rules or is_pessimistic(core)) and (
            core.engine.holder(key[:size])):
        writer.rules.await_conflicting(core, outer_key(key, size))
    return other
