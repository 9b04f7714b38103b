"""Errors that are reported to clients or operators.

    UrlShortenerError
    ├── ConfigError               invalid configuration: the process does not start
    ├── InvalidRequest            the request was rejected: do not repeat it unchanged
    │   ├── InvalidBody               invalid JSON, or wrong or unknown fields
    │   ├── InvalidUrl                a target URL that is not valid or not allowed
    │   │   └── DomainBlocked             its domain is blocked
    │   ├── InvalidCode               a code that is not valid or is reserved
    │   ├── InvalidParameter          an invalid query parameter, header or time
    │   │   └── ExpiryInPast              `expires_at` is not in the future
    │   ├── Unauthorized              the API key is missing or wrong
    │   ├── Forbidden                 the role does not allow the request
    │   ├── CodeTaken                 another link has this code
    │   │   ├── LinkRestorable            that link was deleted, and the client can restore it
    │   │   └── LinkExists                that link also has the same target
    │   ├── KeyReused                 the Idempotency-Key was already used with a different body
    │   ├── NotFound                  there is no such link, or it was deleted
    │   └── Gone                      the link has expired, or was disabled or deleted
    └── Unavailable               this is not possible at the moment: a retry may succeed
        ├── TooManyRequests           the client has exceeded a limit
        ├── StoreUnavailable          a database or Redis is not available; nothing was changed
        ├── Incomplete                only some of the links were changed in time: repeat the request to continue
        ├── ChannelUnavailable        the message broker is not available; unconfirmed events stay in the spool
        └── OutcomeUnknown            the change may or may not have been made: retry with the same Idempotency-Key

`web/problems.py` converts these errors to responses. Clients may rely on the `code` of an error. Messages are public:
they must not contain text from drivers, queries or secrets.
"""

from urlshortener.messages import Message


class UrlShortenerError(Exception):
    """Base class of all errors that are reported to clients or operators."""

    code = "INTERNAL"

    @property
    def detail(self) -> str:
        """A sentence that explains the error to the client."""
        return str(self)

    @property
    def message(self) -> str:
        """The same sentence, as a Message if pages can translate it."""
        return self.args[0] if self.args and isinstance(self.args[0], Message) else self.detail


class ConfigError(UrlShortenerError):
    """A setting is missing or invalid. The message names the setting and describes valid values."""

    code = "WRONG_SETTING"


class InvalidRequest(UrlShortenerError):
    """The request was rejected. Repeating it unchanged does not help."""

    code = "REFUSED"

    def __init__(self, detail: str, field: str | None = None) -> None:
        super().__init__(detail)
        self.field = field  # the invalid field, parameter or header, if there is only one


class InvalidBody(InvalidRequest):
    code = "INVALID_BODY"


class InvalidUrl(InvalidRequest):
    code = "INVALID_URL"

    def __init__(self, detail: str, field: str | None = "url") -> None:
        super().__init__(detail, field)


class DomainBlocked(InvalidUrl):
    code = "DOMAIN_BLOCKED"


class InvalidCode(InvalidRequest):
    code = "INVALID_CODE"

    def __init__(self, detail: str, field: str | None = "code") -> None:
        super().__init__(detail, field)


class RepeatedCode(InvalidCode):
    """Several of the links that are created together have this code."""

    def __init__(self, code: str) -> None:
        super().__init__(Message("The code %(code)s is used for several links here.", code=code))


class InvalidParameter(InvalidRequest):
    code = "INVALID_PARAMETER"


class ExpiryInPast(InvalidParameter):
    """`expires_at` is not in the future."""

    def __init__(self) -> None:
        super().__init__(Message("expires_at must be in the future."), "expires_at")


class Unauthorized(InvalidRequest):
    code = "UNAUTHORIZED"


class Forbidden(InvalidRequest):
    code = "FORBIDDEN"


class CodeTaken(InvalidRequest):
    code = "CODE_TAKEN"

    def __init__(self, taken: str, detail: str = "") -> None:
        super().__init__(
            detail or Message("The code %(code)s is already in use, or belongs to a deleted link.", code=taken), "code"
        )
        self.taken = taken


class LinkRestorable(CodeTaken):
    """A deleted link in the same space has exactly this code, and has not been purged."""

    def __init__(self, taken: str) -> None:
        detail = Message(
            "The code %(code)s belongs to a deleted link. Choose another code, or restore the link: "
            "POST /api/v1/urls/%(code)s/restore",
            code=taken,
        )
        super().__init__(taken, detail)


class LinkExists(CodeTaken):
    """A link in the same space has this code and the same target. Its other values may differ."""


class LinkChanged(InvalidRequest):
    """The link no longer has the version on which a change was based."""

    def __init__(self) -> None:
        super().__init__(Message("The link has changed since you loaded this page. Reload it."))


class KeyReused(InvalidRequest):
    code = "KEY_REUSED"

    def __init__(self) -> None:
        super().__init__("This Idempotency-Key was already used with a different request body.", "Idempotency-Key")


class NotFound(InvalidRequest):
    code = "NOT_FOUND"


class NotStarted(NotFound):
    """The link's `starts_at` is still in the future."""

    code = "NOT_STARTED"


class Gone(InvalidRequest):
    code = "GONE"


class GoneAndBlocked(Gone):
    """Like Gone, but visitors get a warning, because one of the URLs of the link is on a blocked domain."""


class Unavailable(UrlShortenerError):
    """The request cannot be answered at the moment, usually because a database is down. A later retry may succeed."""

    code = "UNAVAILABLE"
    retry_after_seconds = 1


class TooManyRequests(Unavailable):
    code = "TOO_MANY_REQUESTS"

    def __init__(self, retry_after_seconds: int) -> None:
        super().__init__(Message("Too many requests. Try again in %(seconds)s s.", seconds=retry_after_seconds))
        self.retry_after_seconds = retry_after_seconds


class StoreUnavailable(Unavailable):
    code = "STORE_UNAVAILABLE"


class Incomplete(Unavailable):
    code = "INCOMPLETE"


class ChannelUnavailable(Unavailable):
    code = "CHANNEL_UNAVAILABLE"


class OutcomeUnknown(Unavailable):
    code = "OUTCOME_UNKNOWN"
