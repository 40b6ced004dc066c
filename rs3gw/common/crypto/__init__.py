"""Encrypts stored secrets (`secretbox`), and the data keys of encrypted objects (`keyring`)."""
