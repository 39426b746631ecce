"""A server as one of several that hold the same database: docs/operations/cluster.md.

database_host.py  opens the server's database, standalone or as a node
founding.py       which of several new nodes with the same --join becomes the first
served.py         closes and reopens it while the server runs
outdated.py       stops a server whose folder lacks what its cluster has
member.py         its consensus, who may read and write here, and the questions of nodes and administrators
view.py           what the code that serves clients needs of these two, here or in a worker
server_of_node.py what the node's control (cluster/control/) needs of the server
options.py        the options that belong to the data, the same on all nodes
comparison.py     finds a replica whose data differs, by digests (digest.py); rebuilding.py mends one of the root
status.py         the cluster as one node sees it; metrics.py and operations.py show that over HTTP
succession.py     keeps ../relay.py from waiting for a leader that has a successor
request_term.py   what becomes of a request whose term ends
temporary.py      keeps temporary tables through a change of leader
groups/           its part in the groups that hold sharded tables
"""
