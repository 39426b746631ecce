"""The interface of frontends: all that a language or protocol over PhantomDB's rows may use
(docs/internals/adding-a-frontend.md).

    from phantomdb.plugin.plans import Builder, plan

Each module is a topic. It lists its names, and loads a name's definition when it is first asked for, so a frontend
pays only for what it imports. After a change of a list, `python docs/make_plugin.py` writes the stubs beside them.
"""
