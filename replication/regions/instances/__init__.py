"""Lets a person choose between two running copies (instances) of one region.

A region runs twice if it was restored from a backup while the original still exists.
`instance_reports` describes the instances, and `choosing` carries out the choice.
"""
