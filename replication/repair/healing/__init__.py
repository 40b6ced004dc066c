"""Keeps enough undamaged copies of every body, on the nodes where they belong.

`healing_jobs` runs the jobs: `body_checks` checks where all bodies are, `transfers` fetches missing
bodies and moves misplaced ones, `leave_handover` copies bodies to other nodes before this one
leaves, and `scrub` reads every body. `replication.bodies.core.body_placement` decides where a body
belongs.
"""
