"""Finds and repairs differences between the indexes of two nodes.

`comparison_jobs` runs `index_comparison`, which finds the differing keys by the checksums in
`index_sums`. `missing_events` fetches the changes of a writer that is gone.
"""
