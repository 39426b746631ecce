"""The locks of open transactions at "read committed". Only other extensions use this module."""
