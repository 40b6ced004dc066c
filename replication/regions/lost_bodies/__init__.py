"""Gets the bytes of objects (bodies) that no node here can read from a paired region.

`body_sources` finds the regions that have a body, and `partner_reads` streams it from there.
`body_answers` serves the same requests of other regions.
"""
