from .gaps import *
from .merge import *
from .tombstones import *
