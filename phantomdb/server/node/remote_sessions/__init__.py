"""Remote sessions: a client of any node has its transactions run at the leader of their rows, for one trip a request.

    client <--> gateway: RoutedPeer <-- Link ==== frames ====> RemoteSessionPeer: the remote session, at the leader

The gateway is the node to which the client is connected. Before the first statement of a transaction, it looks where
that statement's rows are. If another node leads them, it hands the session over (query/frontends/moving.py). Its loop
then only passes bytes on, until that node hands the session back with the answer that ends the transaction.

    frames.py    what two nodes send each other         links.py            which node, and the connections to it
    gateway.py   the client's connection                remote_session.py   the other end of a link
"""
