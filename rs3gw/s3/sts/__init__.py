"""The Security Token Service: temporary credentials, on the S3 port."""
