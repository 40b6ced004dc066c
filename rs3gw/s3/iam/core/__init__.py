"""Implements IAM's query protocol, and decides who may make a call, without any I/O."""
