"""A small certificate authority for the nodes of a region.

The file `authority.pem` has its key, its certificate, and after a rotation those of the previous
authority. The previous authority has signed the new one, and that certificate is part of every
certificate that the new one issues. So a node that trusts only the old authority accepts new
certificates, whichever node gets its own first.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from cluster.errors import AuthorityError
from rs3gw.common.private_file import write_durably

FILE_NAME = "authority.pem"
TRUST_NAME = "ca.crt"
CERTIFICATE_NAME = "tls.crt"
KEY_NAME = "tls.key"
AUTHORITY_DAYS = 3650
# For nodes whose clock is behind.
BACKDATED = timedelta(hours=1)
_USES = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)


@dataclass(frozen=True, slots=True, kw_only=True)
class IssuedCertificate:
    """A certificate and its key, as PEM. `trusted` has the authorities that its owner trusts."""

    chain: str
    key: str
    trusted: str
    expires_at: datetime

    def write(self, directory: Path) -> None:
        """Write `tls.crt`, `tls.key` and `ca.crt`, readable by their owner only."""
        for name, text in (
            (TRUST_NAME, self.trusted),
            (KEY_NAME, self.key),
            (CERTIFICATE_NAME, self.chain),
        ):
            write_durably(directory / name, text)


@dataclass(frozen=True, slots=True)
class Authority:
    """An authority.

    Attributes:
        former: Certificate of the previous authority, while it is still trusted.
        introduction: This authority's certificate, signed by the previous one.
    """

    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate
    former: x509.Certificate | None = None
    introduction: x509.Certificate | None = None

    @property
    def trusted(self) -> str:
        return _pem(self.certificate, self.former)

    def issue(
        self, uris: Iterable[str], hosts: Iterable[str], *, days: int, now: datetime
    ) -> IssuedCertificate:
        """Return a certificate for a client and server, with a new key.

        Raises `AuthorityError` if it would have no name, or if a host is neither name nor address.
        """
        names = [*map(x509.UniformResourceIdentifier, uris), *map(_subject_alt_name, hosts)]
        if not names:
            raise AuthorityError("A certificate needs a name.")
        key = ec.generate_private_key(ec.SECP256R1())
        ends_at = min(now + timedelta(days=days), self.certificate.not_valid_after_utc)
        issuer_key = x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
        certificate = (
            _certificate_builder(key.public_key(), now, ends_at)
            .subject_name(_common_name(str(names[0].value)[:64]))
            .issuer_name(self.certificate.subject)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .add_extension(_key_usage(certifies=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage(_USES), critical=False)
            .add_extension(issuer_key, critical=False)
            .sign(self.key, hashes.SHA256())
        )
        return IssuedCertificate(
            chain=_pem(certificate, self.introduction),
            key=_key_pem(key),
            trusted=self.trusted,
            expires_at=certificate.not_valid_after_utc,
        )

    def rotated(self, now: datetime) -> Authority:
        """Return the next authority; this one stays trusted for now."""
        successor = create(now)
        builder = (
            _certificate_builder(
                successor.key.public_key(), now, self.certificate.not_valid_after_utc
            )
            .subject_name(successor.certificate.subject)
            .issuer_name(self.certificate.subject)
        )
        introduction = _sign_ca_certificate(builder, self.key, depth=0)
        return replace(successor, former=self.certificate, introduction=introduction)

    def without_former(self) -> Authority:
        """Return this authority without the previous one."""
        return Authority(self.key, self.certificate)

    def save(self, directory: Path) -> None:
        text = _key_pem(self.key) + _pem(self.certificate, self.former, self.introduction)
        write_durably(directory / FILE_NAME, text)
        write_durably(directory / TRUST_NAME, self.trusted)


def create(now: datetime) -> Authority:
    key = ec.generate_private_key(ec.SECP256R1())
    # Each authority needs a unique name: issuers are looked up by name.
    name = _common_name(f"rs3gw authority {x509.random_serial_number():x}"[:32])
    builder = _certificate_builder(key.public_key(), now, now + timedelta(days=AUTHORITY_DAYS))
    return Authority(
        key, _sign_ca_certificate(builder.subject_name(name).issuer_name(name), key, depth=1)
    )


def load(directory: Path) -> Authority:
    """Return the authority of a directory; raises `AuthorityError` if it cannot be read."""
    path = directory / FILE_NAME
    try:
        data = path.read_bytes()
        key = load_pem_private_key(data, None)
        certificate, *rest = x509.load_pem_x509_certificates(data)
    except FileNotFoundError:
        raise AuthorityError(
            f"{directory} contains no certificate authority. Create one: rs3gw cluster-ca init "
            f"--dir {directory}"
        ) from None
    except (OSError, ValueError, TypeError) as error:
        raise AuthorityError(f"{path} cannot be read: {error}") from None
    if not isinstance(key, ec.EllipticCurvePrivateKey) or len(rest) not in {0, 2}:
        raise AuthorityError(f"{path} is not an authority that `rs3gw cluster-ca` created.")
    return Authority(key, certificate, *rest)


def _sign_ca_certificate(
    builder: x509.CertificateBuilder, signer: ec.EllipticCurvePrivateKey, *, depth: int
) -> x509.Certificate:
    """Return the certificate of an authority that may have `depth` others below it."""
    issuer_key = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    return (
        builder.add_extension(x509.BasicConstraints(ca=True, path_length=depth), critical=True)
        .add_extension(_key_usage(certifies=True), critical=True)
        .add_extension(issuer_key, critical=False)
        .sign(signer, hashes.SHA256())
    )


def _certificate_builder(
    key: ec.EllipticCurvePublicKey, now: datetime, ends_at: datetime
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATED)
        .not_valid_after(ends_at)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _common_name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _subject_alt_name(text: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(text))
    except ValueError:
        pass
    try:
        return x509.DNSName(text)
    except ValueError:
        raise AuthorityError(f"{text!r} is neither a host name nor an IP address.") from None


def _key_usage(*, certifies: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not certifies,
        key_cert_sign=certifies,
        crl_sign=certifies,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _pem(*certificates: x509.Certificate | None) -> str:
    return "".join(each.public_bytes(Encoding.PEM).decode() for each in certificates if each)


def _key_pem(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
