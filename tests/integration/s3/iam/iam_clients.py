"""Clients for tests of IAM."""

from rs3gw.s3.accounts import access_keys
from tests.integration.s3.in_process import client_with

BUILT_IN = "arn:aws:iam::aws:policy/"


def iam_of(owner, service="iam", **more):
    key, secret = access_keys.create_access_key(owner=owner, **more)
    return client_with(key.access_key_id, secret, service=service, parameter_validation=False)


def as_user(iam, name, service="s3"):
    """Return a client with a key that is made through IAM."""
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return client_with(key["AccessKeyId"], key["SecretAccessKey"], service=service)


def new_user(iam, name, document="", **more):
    user = iam.create_user(UserName=name, **more)["User"]
    if document:
        iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=document)
    return user


def new_policy(iam, name, document, **more):
    return iam.create_policy(PolicyName=name, PolicyDocument=document, **more)["Policy"]["Arn"]


def number_of(iam):
    return iam.get_user()["User"]["Arn"].split(":")[4]


def user_names(iam, **more):
    pages = iam.get_paginator("list_users").paginate(**more, PaginationConfig={"PageSize": 2})
    return list(pages.search("Users[].UserName"))
