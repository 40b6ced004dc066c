"""Exports the region's configuration as a document, and plans and applies changes to it.

Begin with `services`. `sections` has one module for each kind of object in the document, and `core`
computes the plan.
"""
