"""The one admission that the requests of every protocol pass: keys, limits, time-outs, log and counters.

    HTTP, WebSockets --> service.py ---------------.
    node port, plug-ins, Flight --> client.py -----+--> Admission (admission.py)
                                                          authentication.py   who calls, and with which role
                                                          limits.py           what the options allow each protocol
                                                          slots.py            statements that run at a time
                                                          quotas.py           connections, transactions
                                                          watchdog.py         ends what is late, or has lost its key
                                                          budgets.py          memory; work that ignores its time limit

A protocol with connections makes a Client for each, and passes every request through Client.run(). This package knows
no socket and imports no web server.
"""
