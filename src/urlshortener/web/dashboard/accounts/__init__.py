"""Signing in, and the pages for people, API keys and one's own account."""
