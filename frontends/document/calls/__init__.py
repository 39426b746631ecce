"""How the methods of a collection run: in which transaction, in how many commits, and for how long."""
