"""An archive of base backups and of all commits since, from which any point in time can be restored.

places.py           a folder, or a bucket of S3: whole files by name
files.py            the names and bytes of the files
contents.py         the chains that the files of one history form, and the timestamps that these can restore
archive.py          the histories in a place, and which of them owns it
commits.py          the commits of a store, with catalog, rows and keys in one order
continuation.py     whether a store may write to a place, and where it goes on
writer.py           adds bases and commits to an archive, and removes old ones
parts.py            the parts of a base, of which the nodes of a sharded cluster write their own
restore.py          makes a database from an archive
verification.py     reads all files of an archive, and restores it
point_in_time.py    makes a database from the old versions in a plain backup
"""
