from .entries import *
from .replica_log import *
from .replication import *
from .syncer import *
from .take_back import *
