from .codec import *
from .holding import *
from .keyed import *
from .sorter import *
from .spool import *
