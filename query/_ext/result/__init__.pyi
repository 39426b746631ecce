from .cursor import *
from .fields import *
