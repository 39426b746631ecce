from .coroutines import *
from .line import *
from .messagepack import *
from .mutex import *
from .zmtp import *
