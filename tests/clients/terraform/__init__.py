"""Terraform's AWS provider against real nodes."""
