"""Cluster: replicas of one store that agree by Raft.

`log` defines the log interface that consensus needs, `members` the membership of a group. The package imports
`phantomdb.core`, never a frontend.
"""
