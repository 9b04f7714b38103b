"""People, passwords, login sessions and API keys."""
