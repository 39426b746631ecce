"""The newest writes, in memory."""
