"""Finding out what two nodes do not share, and repairing it.

`comparisons` are jobs that `compare` indexes by their `index_sums`.
`gaps` fetches changes of a writer that is gone.
"""
