"""Named keys for SSE-KMS, protected by the keyring or by Vault."""
