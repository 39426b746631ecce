from .csv_records import *
