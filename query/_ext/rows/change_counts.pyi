"""How many rows of each table have changed, by which the planner tells that its statistics are outdated."""

class ChangeCount:
    """Of one table."""

class ChangeCounts:
    """By the ids of the tables. Any thread may use it."""

    def __getitem__(self, table: int) -> int: ...
    def add(self, table: int, rows: int) -> None: ...
    def forget(self, table: int) -> None: ...
