"""The protocol of IAM, and who may use it."""
