"""Sorted files to which a transaction spills the writes that exceed its memory."""

def set_file_keys(count: int) -> int:
    """Changes how many keys a file may have, so that tests get runs of many files. Returns the count before."""
