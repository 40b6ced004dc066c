"""Answers about what IAM has only at Amazon. Tools ask for it before they delete a user."""

from functools import partial

from rs3gw.s3.core import xml
from rs3gw.s3.iam.core.query_protocol import IamError, list_xml
from rs3gw.s3.iam.iam_calls import Action, Call

_LISTS_OF_ACCOUNT = {
    "ListAccountAliases": "AccountAliases",
    "ListInstanceProfiles": "InstanceProfiles",
    "ListOpenIDConnectProviders": "OpenIDConnectProviderList",
    "ListRoles": "Roles",
    "ListSAMLProviders": "SAMLProviderList",
    "ListServerCertificates": "ServerCertificateMetadataList",
    "ListVirtualMFADevices": "VirtualMFADevices",
}
_LISTS_OF_USER = {
    "ListMFADevices": "MFADevices",
    "ListServiceSpecificCredentials": "ServiceSpecificCredentials",
    "ListSigningCertificates": "Certificates",
    "ListSSHPublicKeys": "SSHPublicKeys",
}


def _empty_list(name: str, call: Call) -> str:
    if call.parameters.get("UserName"):
        call.get("user")
    return list_xml(name, ()) + xml.tags(IsTruncated="false")


def _not_found(what: str, _: Call) -> None:
    raise IamError("NoSuchEntity", f"rs3gw has no {what}.")


ACTIONS = {
    **{
        action: Action(
            partial(_empty_list, name), "user" if action in _LISTS_OF_USER else None, None
        )
        for action, name in (_LISTS_OF_ACCOUNT | _LISTS_OF_USER).items()
    },
    "GetLoginProfile": Action(partial(_not_found, "login profiles"), "user", None),
    "DeleteLoginProfile": Action(partial(_not_found, "login profiles"), "user", None),
    "GetRole": Action(partial(_not_found, "roles"), None, None),
}
