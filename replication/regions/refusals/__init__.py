"""Records the changes that one region refuses from another, so that operators can see why.

`services` records what this region has refused, and `refused_buckets` knows which of this region's
buckets are refused elsewhere.
"""
