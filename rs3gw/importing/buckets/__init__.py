"""Imports one bucket as a job, and serves the objects that have not arrived yet.

`import_jobs` starts and ends the jobs, and `import_runs` walks the listing of a job's source.
`fetch_on_read` fetches a key that a client asks for before it has arrived, and `whole_listings`
adds such keys to listings, with the help of `source_listings`.
"""
