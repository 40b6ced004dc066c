"""Finds and repairs differences between the indexes of two nodes.

`comparisons` are jobs that `compare` indexes by their `index_sums`.
`gaps` fetches changes of a writer that is gone.
"""
