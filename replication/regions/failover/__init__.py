"""Carries out fail-overs, which change the region that takes a bucket's writes.

That region is called the main region. A drill is a fail-over of a test bucket. Begin with
`operator_steps`, which has an operator's actions. `core` decides which region is the main region,
`main_sites` stores that decision, and `drill_run` runs a drill.
"""
