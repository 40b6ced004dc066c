"""Serves an object that has not arrived here yet, by reading it from the region that has it.

`remote_reads` is the side that reads, and `read_answers` the side that has the object.
"""
