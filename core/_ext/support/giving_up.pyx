"""The exceptions by which a fast path hands its call to the general path. The stub describes them."""


class GiveUp(Exception):
    pass


class WouldBlock(GiveUp):
    pass


class OutOfTime(GiveUp):
    pass


class WrongType(GiveUp, TypeError):
    pass


class WrongValue(GiveUp, ValueError):
    pass
