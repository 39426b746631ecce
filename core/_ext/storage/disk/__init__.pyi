from .bridge import *
from .files import *
from .folders import *
