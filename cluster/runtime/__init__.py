"""What a node runs on. The simulator replaces the host and the carrier of frames, and runs the rest as it is.

host.py         all that a node needs of its machine; system_host.py is the real one
supervisor.py   repeats the steps of background work
messaging.py    messages as frames, which transport.py carries
routes.py       the paths around cut links
"""
