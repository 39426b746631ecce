from .census import *
from .guard import *
from .hashing import *
