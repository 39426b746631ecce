"""Work on the rows of other nodes, a batch at a time and before their turn: keys, reads and locks."""
