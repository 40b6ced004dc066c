"""The client for other S3 servers: S3 regions, imports, storage classes and the body store.

Its modules import boto3, which takes time and memory. Import them only when a client is needed.
"""
