# The declarations of this extension, each after those that it needs.
include "between.pxd"
include "messages.pxd"
include "channels.pxd"
include "page.pxd"
include "holders.pxd"
include "sharing.pxd"
include "views.pxd"
