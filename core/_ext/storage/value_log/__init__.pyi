from .file import *
from .values import *
