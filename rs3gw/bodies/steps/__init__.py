"""Carries out the queued work on the files of objects: fetches, checks, moves and deletes.

The items come from `rs3gw.bodies.body_queue`. Each kind of item has a module, such as `fetches`,
`moves` or `drops`, whose function `run` takes several items of one kind, disk and job. A job
(`HealingJob`) is one pass over the stored objects of this node.
"""
