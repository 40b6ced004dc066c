"""Lets commands address the resources that belong to a single node, such as disks or the audit log.

Most resources, such as buckets and users, are the same on all nodes of a region (a cluster). For
the others, a command must choose one node, or collect the answers of all nodes.
"""
