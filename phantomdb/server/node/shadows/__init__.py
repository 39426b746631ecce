"""A client of any node has its transactions run at the leader of their rows, for one trip a request.

    client <--> home: RoutedPeer <-- Link ==== frames ====> ShadowPeer: a shadow of the session, at the leader

Before the first statement of a transaction, the home node looks where that statement's rows are. If another node leads
them, it hands the session over to its shadow there (query/frontends/moving.py). Its loop then only passes bytes on,
until the shadow hands the session back with the answer that ends the transaction.

    frames.py    what two nodes send each other         links.py    which node, and the connections to it
    home.py      the client's connection                shadow.py   the other end of a link
    accepting.py how that end begins, also for MongoDB's writes (mongo/home.py)
"""
