"""The store: an LSM tree with MVCC, locks, hash partitioning and checkpoints. It knows keys and bytes, and imports
nothing of the other packages, so a program can use it alone:

    from phantomdb.core.storage.store import Store

    with Store.open("data") as store:
        commits = store.watch(timeout_s=0)
        with store.transaction() as transaction:
            transaction.kv.put(b"cups", b"2")
        with store.snapshot() as snapshot:
            store.kv.put(b"cups", b"1")
            print(snapshot.get(b"cups"))
        print([batch.changes[0].value for batch in commits])

From the bottom, where each part imports only those before it: errors.py; support/, with the platform; _ext/codec/,
which encodes keys, records and documents; storage/. The compiled half of a folder has the same name in _ext/.
"""
