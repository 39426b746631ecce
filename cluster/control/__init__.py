"""What keeps a node in its cluster, beside consensus and transactions. It needs only a Host and a Server
(server.py), so the simulator runs it too.

controller.py    puts the parts together, and has the supervisor repeat their steps
membership.py    which nodes vote, who leaves, and who leads
gossip.py        addresses and conditions (condition.py), which the nodes tell each other
health.py        finds this node's fault, with root_contact.py, and keeps the cluster's time (cluster_time.py)
handover.py      changes the root's leader while no transaction is open
"""
