from .conversing import *
from .fast_queries import *
