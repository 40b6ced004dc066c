"""Replicates the people who log in, with their sessions and API tokens, to all nodes of a region.

`rs3gw.people` keeps them in each node's own tables, and lies below the replication log. This
package copies them through that log. Begin with `people_registers`.
"""
