"""Provides the admin's pages that connect, show and change remote regions."""
