"""Changes keys, headers, contents and policies on their way to another region, as a rule asks.

`core` rewrites the events. `body_transforms` adds the steps that need an object's bytes or the
index, and `copy_policies` adapts a bucket's policy to its copy.
"""
