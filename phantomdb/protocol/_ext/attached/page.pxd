# The page that the owner writes and all workers read. By it a worker knows, without a system call, whether it has the
# newest state.
#
#   owner     memtables, view_number, gaps   ->   applied_ts   ->   visible_ts
#   worker    visible_ts   ->   applied_ts   ->   view_number, gaps
#
# So a worker that has the view and the gaps of the page has all that the timestamps show.
from libc.stdint cimport uint32_t, uint64_t

from phantomdb.core._ext.storage.cursors cimport MAX_GAPS

cdef enum:
    GAP_KEY_BYTES = 248              # gaps with longer bounds are not shared

cdef struct SharedGap:
    uint64_t since
    uint32_t start_size
    uint32_t stop_size
    char start[GAP_KEY_BYTES]
    char stop[GAP_KEY_BYTES]

cdef struct Page:
    # atomic
    uint64_t visible_ts
    uint64_t applied_ts              # of the newest commit in the memtables, which may still wait for the disk. Whoever
                                     # has locked a row must find out about such a commit, too
    uint64_t view_number             # grows with each view, range delete and rule, and each worker that is detached
    uint64_t gaps_number             # odd while the gaps are being written
    # atomic, and only of a node of a cluster
    uint64_t now_ts                  # its replica of the root is complete up to here: Router.now()
    uint64_t lease_until_ns          # of the root's leader
    uint64_t term                    # Quorum.term at the last commit, which precedes the first lease of a term
    # valid if gaps_number was even and the same before and after they were read
    uint64_t gap_count
    SharedGap gaps[MAX_GAPS]
