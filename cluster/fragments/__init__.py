"""Fragments: the parts of a plan that run in the groups, so that only their results travel.

    Limit                                     Limit                                at the statement's node
      Sort                                      Sort
        Aggregate count(*)             ->         Aggregate sum(n)
          Join                                      Gather
            Filter(Scan a)                            Aggregate n = count(*)       at each group's leader
            Scan b                                      Join(Filter(Scan a), Scan b)

All fragments run first, and the rest of the plan gets their rows as parameters. So nothing has been returned or changed
when a group declines, for whatever reason. The statement's node then runs the whole plan itself, fetches the rows like
any other keys, and reports any error in its own words.

planning.py     cuts a plan into fragments and the rest
locality.py     which parts of a plan need only the rows of one group at a time
families.py     the rows that lie together by a foreign key
aggregates.py   an aggregation as a partial and a final one
portable.py     a part of a plan in the form that needs no session and no catalog
past.py         fragments AS OF an earlier moment
messages.py     requests and answers
row_sets.py     the rows that travel
asking.py       the statement's side
parts.py        a query in parts, one for each group, which Flight SQL gives to different readers
definitions.py  the checks of new constraints and the builds of indexes, which the groups do too
changes.py      a large UPDATE or DELETE, of which each group does its part
samples.py      the planner's sample of a table, which the groups take
answering.py    the node of a group's leader
group.py        the executors and column copies over one group's store
"""
