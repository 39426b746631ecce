from .analyzer import *
from .parser import *
from .ranks import *
from .tsquery import *
from .tsvector import *
from .word_cache import *
