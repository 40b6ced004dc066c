"""Local writes, and the acknowledgements and quorum reads that their consistency needs."""
