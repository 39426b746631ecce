"""`python -m phantomdb` is the `phantomdb` command."""

from phantomdb.cli import main

main()
