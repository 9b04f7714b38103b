"""Spools that were written by other versions."""

from pathlib import Path

from tests.events.spools import (
    append_event,
    identities,
    open_spool,
    take_all,
    take_identities,
)


async def test_a_spool_written_by_version_0_1_0_can_be_read(tmp_path: Path) -> None:
    """The test contains the exact bytes that version 0.1.0 wrote: three events, of which the first is done."""
    epoch = "01a207d9217b-sfCY48tKVGVTJa8j"
    frames = b""
    for seq, crc in enumerate((b"1{\x86\xe9", b"\x97@\x9c\xc6", b"\xf0\xe3\xadK")):
        frames += b"USF1" + crc + b"\xde\0\0\0\x01\0\0\0" + bytes([seq]) + bytes(7) + b"{!\xd9\x07\xa2\x01\0\0"
        frames += (
            b'{"event_id":"01a207d9-217b-7ef6-b74d-89150000000%d","code":"%b","accessed_at":"2026-11-23T10:00:00.123456Z",'
            b'"user_agent":null,"ip_address":null,"referer":null,"visitor":null,"epoch":"%b","seq":%d}'
        ) % (seq, (b"cat", b"dog", b"eel")[seq], epoch.encode(), seq)
    (tmp_path / epoch).mkdir()
    (tmp_path / epoch / "lock").touch()
    (tmp_path / epoch / f"{0:020d}.frames").write_bytes(frames)
    (tmp_path / epoch / "cursor").write_bytes(
        bytes(8) + b"\xfe" + bytes(7) + b"-MZ\x06" + b"\x03" + bytes(7) + b"{!\xd9\x07\xa2\x01\0\0\x07j2<"
    )
    (batch,) = await take_all(open_spool(tmp_path))
    assert identities(batch) == [(epoch, 1), (epoch, 2)]
    assert (batch.highest_seq, batch.last_of_epoch) == (2, True)


async def test_a_spool_in_an_unknown_format_is_not_changed(tmp_path: Path) -> None:
    folder = tmp_path / "019300000000-AAAAAAAAAAAAAAAA"
    folder.mkdir()
    (folder / f"{0:020d}.frames").write_bytes(b"USF9 and what comes after")
    spool = open_spool(tmp_path)
    await append_event(spool)
    assert await take_identities(spool) == {(spool.epoch, 0)}
    assert (folder / f"{0:020d}.frames").exists()
