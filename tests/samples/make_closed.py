"""Makes the sample of a database that admits no stranger, and of its backups. In the root of the repository:

python -m tests.samples.make_closed db backups && tar cJf tests/samples/closed-format-8.tar.xz db backups key
"""

import sys
from pathlib import Path

import phantomdb
from phantomdb.backups.places import Folder
from phantomdb.query.roles import Role
from phantomdb.server import keys
from tests.support.backups import back_up

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("CREATE USER ada; DROP USER ada")
    Path(sys.argv[1]).with_name("key").write_text(keys.add(Path(sys.argv[1]), "shop", Role.WRITER))
    back_up(db, Folder(sys.argv[2]))
Path(sys.argv[1], "HISTORY").unlink()  # it names this machine
