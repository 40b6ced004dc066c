"""Lists and searches the buckets and objects in a region's backups, without restoring them.

Begin with `content_listing` and `path_search`.
"""
