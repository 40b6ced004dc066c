"""Reports whether the copies in other regions are up to date.

`sync_report` answers for each destination, `rule_statuses` for each rule, and `version_status` for
one version of an object. `region_watch` probes whether the other regions can be reached.
"""
