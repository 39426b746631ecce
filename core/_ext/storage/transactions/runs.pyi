"""Sorted files to which a transaction spills the writes that exceed its memory."""
