"""Searches a bucket (`object_search`), and adds up what takes its space (`space_report`).

Both work in short steps that the client repeats, so that no request reads a whole large bucket.
"""
