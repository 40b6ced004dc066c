"""Answers the requests that other nodes send to this node's cluster port.

`auth` verifies each request's signature, and `serving` turns a function into the view of an
endpoint that was declared with `cluster.rpc`. `views` answers heartbeats, gossip, joins and leaves.
"""
