"""Named keys for SSE-KMS, as `ACCOUNT/NAME`. No secret of theirs is ever in a file."""

from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Action, Change
from rs3gw.config.sections.section import Section
from rs3gw.kms import key_deletion, services
from rs3gw.kms.core import key_names


def _validate_fields(name: str, fields: Fields) -> Fields:
    account, slash, key = name.partition("/")
    if not (account and slash):
        raise ValueError("write its name as ACCOUNT/NAME, such as root/payroll")
    key_names.check_name(key)
    key_names.check_vault_key(fields["vault_key"])
    if not 1 <= fields["versions"] <= services.VERSIONS_MAX:
        raise ValueError(f"versions must be a number from 1 to {services.VERSIONS_MAX}")
    return {**fields, "aliases": key_names.check_aliases(fields["aliases"])}


def _read() -> dict[str, Fields]:
    return {
        key.label: {
            "vault_key": key.value.vault_key,
            "aliases": key.value.aliases,
            "is_enabled": key.value.is_enabled,
            "versions": len(key.versions),
        }
        # A name that two keys have means the older one.
        for key in reversed(services.visible_keys())
        if key.owner and not key.value.deletion
    }


def _save(change: Change, author: str) -> None:
    (account, name), after = change.name.split("/"), change.after
    if change.action == Action.CREATE:
        services.create(account, name, vault_key=after["vault_key"], author=author)
    key = services.get(account, name)
    if after["versions"] < len(key.versions):
        raise services.KeyConflict(f"Set versions to {len(key.versions)} or more, or omit it.")
    if after["is_enabled"]:
        key = services.change(key, is_enabled=True, author=author)
    for _ in range(after["versions"] - len(key.versions)):
        key = services.rotate(key, author=author)
    services.change(key, aliases=after["aliases"], author=author)
    if not after["is_enabled"]:
        services.disable_all_named(account, name, author=author)


ENCRYPTION_KEYS = Section(
    kind=SectionSchema(
        section="encryption_keys",
        noun="encryption key",
        defaults={"vault_key": "", "aliases": [], "is_enabled": True, "versions": 1},
        # A file that does not mention it must not enable a key that was disabled in an emergency.
        kept=frozenset({"is_enabled", "versions"}),
        not_exported=frozenset({"versions"}),
        fixed=frozenset({"vault_key"}),
        check=_validate_fields,
    ),
    permission=services.PERMISSION,
    read=_read,
    save=_save,
    remove=lambda name, author: key_deletion.schedule(
        services.get(*name.split("/")), author=author
    ),
    # Clients make default keys, so pruning leaves them alone.
    mirrored=lambda: {name: () for name in _read() if name.endswith(f"/{key_names.DEFAULT_NAME}")},
)
