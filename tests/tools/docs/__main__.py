"""`make docs`: write the generated parts of the manual."""

import os
import sys

import django

from tests.tools.docs.generated_parts import MANUAL, stale_pages

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rs3gw.settings")
django.setup()
for page, text in stale_pages().items():
    page.write_text(text, encoding="utf-8")
    sys.stdout.write(f"wrote {page.relative_to(MANUAL.parent)}\n")
