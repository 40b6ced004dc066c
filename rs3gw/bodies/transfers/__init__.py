"""Moves the bytes of objects (bodies) between nodes and regions, in parts that can be resumed.

`body_offers` sends bodies to another region, and `region_pulls` fetches them from there.
`transfer_runs` makes the requests, and `span_streams` writes and stores their contents.
"""
