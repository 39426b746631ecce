"""The users of an application: callers that bring a token of an identity provider, or nothing at all.

    Authorization: Bearer JWT --> tokens.py --> a Caller with the role and the claims     key_set.py: the signers
    no header                 --> tokens.py --> a Caller with the anonymous role          role_claim.py: the role
                                                   |
    /graphql, /collections, /pages  <-- allowances.py: what each user may ask for in a minute, and hold at a time

What they may see and change is for the core to say, by grants and policies. exposure.py closes routes and schemas
beyond that, and report.py shows the outcome.
"""
