"""Files and folders, without the GIL."""
include "bridge.pyx"
include "folders.pyx"
include "files.pyx"
