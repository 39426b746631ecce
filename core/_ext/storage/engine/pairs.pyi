"""Pairs for scans: a tuple that its receiver has dropped is filled again, as by zip() and dict.items()."""
