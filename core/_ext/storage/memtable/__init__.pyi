from .arena import *
from .memtable import *
from .sort import *
