"""An engine as one replica of a group: its entries, and commits that wait for a majority."""
