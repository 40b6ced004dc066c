"""Records the size and traffic of buckets and users, day by day, for the whole region.

Web processes hand their counts to the worker through `spool`. `daily_usage` writes the history, and
`usage_report` sums it up.
"""
