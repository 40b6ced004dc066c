"""Finds and repairs differences between the indexes of two nodes.

`comparison_jobs` run `index_comparison` over `index_sums`.
`gaps` fetches changes of a writer that is gone.
"""
