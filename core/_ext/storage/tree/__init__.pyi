from .compaction import *
from .handover import *
from .read_cursor import *
from .retention import *
from .view import *
