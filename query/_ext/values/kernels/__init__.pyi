from .dates import *
from .documents import *
from .texts import *
