"""Standard input, output and error of a process that was started without them."""

from __future__ import annotations

import os


def hold_standard_files() -> None:
    """Opens /dev/null on those of the descriptors 0 to 2 that are closed. Otherwise another file would get the number,
    and a library's warning could be written into a database's log, or to a client."""
    for number in range(3):
        try:
            os.fstat(number)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # gets the lowest free number, which is this one
            os.set_inheritable(number, True)
