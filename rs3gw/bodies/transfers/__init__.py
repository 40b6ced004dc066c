"""Moves the bytes of objects (bodies) between nodes and regions, in parts that can be resumed.

`body_offers` sends bodies to another region, and `region_pulls` fetches them from there.
`transfer_runs` makes the requests. `span_streams` encodes byte ranges of bodies (spans) as the
stream of a request, and stores the ranges that arrive.
"""
