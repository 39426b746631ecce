"""Replicas of one store that agree by Raft, and the groups and transactions of a sharded cluster.

Begin with raft.py for consensus, node.py for the loop that drives it, groups/ for the placement of shards, and
transactions/ for two-phase commit. placement.py is what statements know of shards: their planning/, their fragments/
and their searches/. The package imports core/ and query/, never a frontend."""
