"""The one way in which rows change, and the locks of rows. It imports tables, planning and state, and no executor."""
