from .hstore_text import *
from .label_patterns import *
from .lookup3 import *
from .moments import *
from .usual_ranges import *
