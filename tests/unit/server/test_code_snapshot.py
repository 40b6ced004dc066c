"""A node imports the release that it started with, although an upgrade has replaced the files."""

import compileall
import importlib
import shutil
import sys

from rs3gw.server.code_snapshot import CodeSnapshot


def test_modules_are_imported_as_they_were_after_their_files_changed(tmp_path, monkeypatch):
    package = tmp_path / "upgraded"
    (package / "pages").mkdir(parents=True)
    for name in ("__init__", "changed", "pages/__init__", "pages/removed"):
        (package / f"{name}.py").write_text("RELEASE = 1")
    (package / "stale.py").write_text("RELEASE = None")
    compileall.compile_dir(package, maxlevels=0, quiet=1)
    (package / "stale.py").write_text("RELEASE = 1")
    monkeypatch.setattr(sys, "meta_path", [CodeSnapshot([package]), *sys.meta_path])
    (package / "changed.py").write_text("RELEASE = 22")
    shutil.rmtree(package / "pages")
    try:
        assert importlib.import_module("upgraded.changed").RELEASE == 1
        assert importlib.import_module("upgraded.pages.removed").RELEASE == 1
        assert importlib.import_module("upgraded.stale").RELEASE == 1
    finally:
        for name in [name for name in sys.modules if name.partition(".")[0] == "upgraded"]:
            del sys.modules[name]
