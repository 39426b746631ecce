# Budgets of memory, for code that allocates in C.
from libc.stddef cimport size_t

# As realloc and free, but the block counts for the budget of the calling thread, which may refuse it.
cdef void *counted_realloc(void *address, size_t size) noexcept nogil
cdef void counted_free(void *address) noexcept nogil

# For a block that is not counted: whether the thread's budget has that much left. If not, the budget is spent.
cdef bint budget_admits(size_t size) noexcept nogil
# Whether the calling thread is charged to a budget.
cdef bint has_budget() noexcept nogil
