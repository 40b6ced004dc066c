"""Debian machines with a real systemd and a real container engine, in namespaces."""
