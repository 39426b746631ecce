from .cursors import *
from .log import *
from .memtable import *
from .value_log import *
