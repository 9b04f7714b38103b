"""The domains that admins have blocked on the pages. `links/blocked_domains.py` checks URLs against them."""
