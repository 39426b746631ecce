"""An archive of base backups and of all commits since, from which any moment can be restored.

places.py      a folder, or a bucket of S3: whole files by name
archive.py     the names and bytes of the files, and what a listing says can be restored
commits.py     the commits of a store, with catalog, rows and keys in one order
writer.py      adds bases and commits to an archive, and removes old ones
restore.py     makes a database from it
"""
