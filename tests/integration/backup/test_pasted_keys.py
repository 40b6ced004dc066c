"""A backup key works with the quotes or the label that a paste has added."""

import os
from pathlib import Path

import pytest
from django.urls import reverse

from rs3gw.backup import scheduling, services
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup_status.backup_registers import SCHEDULES
from tests.integration.backup.schedules import collect, command, delete, schedule, work
from tests.integration.storage.disks.disk_helpers import put, read_all

KEY = "0123abcd" * 8


def paste(folder, text):
    Path(folder.parent, "key").write_text(text, "utf-8")


@pytest.mark.parametrize("scope", ["node", "region"])
def test_backup_opens_with_its_key_however_that_was_pasted(folder, scope):
    schedule(folder, key=f"'{KEY}'", scope=scope)
    file = work().last_file
    for text in (KEY, f'"{KEY}"', f"Backup key: {KEY}\nKeep it.", f"{KEY[:40]}\n{KEY[40:]}"):
        paste(folder, text)
        assert "is intact" in command(folder, "verify", file)


def test_region_that_was_restored_with_a_labelled_key_reads_from_its_backup(folder):
    objects = {"large": put("large", os.urandom(2**21))}
    schedule(folder, key=KEY)
    work()
    delete("large"), collect()
    paste(folder, f"Backup key: {KEY}")

    command(folder, "restore", folder, "--replace")

    assert read_all(objects) == objects


def test_backup_whose_key_has_quotes_of_its_own_opens(folder):
    file, _ = services.create_file(
        folder.parent, BackupKey(f'"{KEY}"', is_passphrase=False), has_bodies=False
    )
    paste(folder, f'"{KEY}"')
    assert "is intact" in command(folder, "verify", file)


def test_form_keeps_a_stored_key_that_has_quotes_of_its_own(folder, admin_client, monkeypatch):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(BackupKey, "bare", lambda key: key)
        schedule(folder, key=f'"{KEY}"')
    url = reverse("admin:backup-change", args=["default"])
    form = admin_client.get(url).context["form"]
    fields = {name: form[name].value() for name in form.initial if name in form.fields}

    for typed, stored in ((f'"{KEY}"', f'"{KEY}"'), (f'"{KEY}2"', f"{KEY}2")):
        assert admin_client.post(url, fields | {"key": typed}).status_code == 302
        assert scheduling.secrets_of(SCHEDULES.read("default")).key == stored
