"""Makes the decisions that several features of `replication.regions` share, without any I/O.

Most of them concern mirrors (`mirror_agreement`, `mirror_roles`), pairing (`pairing_tokens`), and
the settings that two regions share (`shares`).
"""
