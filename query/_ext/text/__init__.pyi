from .collation_keys import *
from .containers import *
from .json_fractions import *
from .json_parsing import *
from .json_text import *
