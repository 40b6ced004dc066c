"""Bringing buckets here from S3 servers of any provider.

`imports` starts the jobs and goes over the source's listing, and `storing` saves what it fetches.
`history` keeps version ids, dates and locks for exact imports.
`read_through` fetches a key that a client asks for before it has arrived. `source` connects to the
server; it is loaded only when there is one, because its library is large.
"""
