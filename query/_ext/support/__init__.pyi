from .call_checks import *
