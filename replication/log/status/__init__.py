"""Reports the state of replication: backlog, lag, failures, and the progress of the other nodes.

Begin with `selectors`. `member_progress` tracks how far each node has applied the changes, and
`link_reports` shares this node's figures with the others.
"""
