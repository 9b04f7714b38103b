"""Reduces the memory that the allocator of the C library keeps unused."""

import ctypes
import platform

_M_ARENA_MAX = -8  # from glibc's malloc.h


def use_one_heap() -> None:
    """Let all new threads share one heap. This has an effect only with glibc.

    By default, each thread has its own heap, whose free memory the others cannot use. SQLite needs about ten threads.
    """
    if platform.libc_ver()[0] == "glibc":
        ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)
