"""Manages the named keys with which clients have their objects encrypted (SSE-KMS).

A key's secret is protected by the node's keyring or by Vault. Begin with `services`, which creates
and changes keys, and `data_keys`, which wraps the key of each object. Lower layers reach this
package through `facade`.
"""
