"""Saves and previews replication rules, each of which copies one bucket to another region.

Begin with `rule_writes`, which saves a rule for all nodes of the region. `rule_preview` shows what
a rule would copy. The rule itself is defined in `replication.core.rules`.
"""
