"""Moves the bytes of old objects to storage classes, which are buckets at other S3 endpoints.

Lifecycle rules say which objects move. `classes` manages the storage classes, `transition_job`
moves the objects, and `reading` reads them from there.
"""
