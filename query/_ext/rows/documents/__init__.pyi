from .groups import *
from .index import *
from .matcher import *
from .rows import *
from .scan import *
