"""What an owner of workers keeps in its database's folder (phantomdb/attached/), and the end of it.

    attached-workers/FENCE       zeros, which each worker has mapped and looks at before each read
                     SEQUENCES   the blocks of sequences that are on offer
                     7/          what the transactions of worker 7 have spilled

The workers of a killed owner still see its last state. That is the newest until the folder is opened again, so whoever
opens it sets the fence first.
"""

from __future__ import annotations

import os
import shutil
from contextlib import suppress

from phantomdb.core.storage.file_names import ATTACHED
from phantomdb.core.support.system import DESCRIPTORS, IS_PORTABLE

FENCE, FENCE_BYTES = "FENCE", 4


def path_by_descriptor(descriptor: int, path: str) -> str:
    """A path of the open folder that stays right if the folder is renamed, and another database put in its place. Only
    Linux has one; elsewhere it is `path`."""
    return path if IS_PORTABLE else f"{DESCRIPTORS}{descriptor}"


def end_attachments(directory: str) -> None:
    """Makes all workers of the folder's last owner fail at their next read. The caller holds the folder's lock."""
    folder = os.path.join(directory, ATTACHED)
    with suppress(FileNotFoundError), open(os.path.join(folder, FENCE), "r+b", buffering=0) as fence:
        fence.write(b"\xff" * FENCE_BYTES)
    shutil.rmtree(folder, ignore_errors=True)
