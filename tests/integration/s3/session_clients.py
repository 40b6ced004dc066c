"""S3 clients with temporary credentials."""

from tests.integration.s3.in_process import client_with


def using(answer, service="s3", **changes):
    given = answer["Credentials"] | changes
    names = ("AccessKeyId", "SecretAccessKey", "SessionToken")
    return client_with(*(given[name] for name in names), service=service)
