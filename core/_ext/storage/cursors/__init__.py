"""Reading in key order: merging sources, choosing versions, gathering rows."""
