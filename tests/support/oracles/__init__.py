"""Plain Python definitions of the functions in core/_ext/kernels/, against which their tests compare them."""
