"""Hashes passwords with Argon2id, with the parameters that OWASP recommends."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from argon2 import PasswordHasher
from argon2.exceptions import VerifyMismatchError

_HASHER = PasswordHasher(time_cost=2, memory_cost=19 * 1024, parallelism=1)
_THREAD = ThreadPoolExecutor(1, "passwords")  # one hash at a time, because each needs 19 MiB and 50 ms of CPU time

# No known password has this hash. Comparing with it takes as long as with the hash of a real password.
_NO_PASSWORD = f"$argon2id$v=19$m={19 * 1024},t=2,p=1${'A' * 22}${'A' * 43}"


async def hash_password(password: str) -> str:
    """Return a salted hash of the password."""
    return await asyncio.get_running_loop().run_in_executor(_THREAD, _HASHER.hash, password)


async def is_correct(password: str, password_hash: str | None) -> bool:
    """Return whether the password has this hash. If there is no hash, return False after the same time."""
    return await asyncio.get_running_loop().run_in_executor(_THREAD, _verify, password_hash or _NO_PASSWORD, password)


def _verify(password_hash: str, password: str) -> bool:
    try:
        return _HASHER.verify(password_hash, password)
    except VerifyMismatchError:
        return False
