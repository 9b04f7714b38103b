"""Large files are divided into requests, and each row has a stable idempotency key."""

import io
from collections.abc import Sequence
from datetime import UTC

from urlshortener.links.validation import NewLink
from urlshortener.transfer.batches import MAX_ROWS, batches
from urlshortener.transfer.csv_reader import read_table
from urlshortener.transfer.spreadsheet import read_links

URL = "https://example.com/"


def sent_links(text: str) -> list[list[NewLink]]:
    """Return the links in each request."""
    sent = []
    for batch in batches(read_table(io.BytesIO(text.encode()))):
        links = [row.link for row in read_links(batch.content, UTC)]
        assert len(links) == len(batch.rows)
        sent.append([link for link in links if isinstance(link, NewLink)])
    return sent


def keys(*rows: str, names: str = "url,title") -> Sequence[str | None]:
    [links] = sent_links("\n".join([names, *rows]))
    return [link.idempotency_key for link in links]


def test_a_request_has_at_most_a_thousand_rows() -> None:
    text = "url\n" + "".join(f"{URL}{number}\n" for number in range(2 * MAX_ROWS + 1))
    sent = sent_links(text)
    assert [len(links) for links in sent] == [MAX_ROWS, MAX_ROWS, 1]
    assert [link.url for links in sent for link in links] == text.split()[1:]


def test_a_request_has_at_most_four_mib() -> None:
    table = read_table(io.BytesIO(b"url,note\n" + f"{URL},{'ä' * 60_000}\n".encode() * 100))
    sizes = [len(batch.content) for batch in batches(table)]
    assert len(sizes) > 1
    assert max(sizes) <= 4 * 1024 * 1024


def test_a_row_keeps_its_key_when_other_rows_and_columns_change() -> None:
    first, second, third = keys(f"{URL}1,a", f"{URL}2,b", f"{URL}3,c")
    assert len({first, second, third}) == 3
    assert keys(f"{URL}3,c", f"{URL}1,a", f"{URL}2,corrected")[:2] == [third, first]
    assert keys(f"c,INVALID_URL,{URL}3", names="title,error,url") == [third]


def test_equal_rows_have_different_keys() -> None:
    assert len({*keys(f"{URL},a", f"{URL},a", f"{URL},a")}) == 3


def test_existing_keys_are_kept() -> None:
    own, other = keys(f"mine,{URL}", f",{URL}", names="idempotency_key,url")
    assert own == "mine"
    assert other and other.startswith("import-")
