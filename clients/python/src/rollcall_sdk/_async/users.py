"""The calls about a user as a whole: visibility, bans, token revocation, imports, exports and deletion."""

from collections.abc import AsyncIterator, Iterable
from datetime import datetime
from typing import cast
from urllib.parse import quote

from .._bodies import unix_ms, whole_seconds, without_none
from .._ids import to_list, user_id, user_path
from ..schemas import Ban, BannedUser, UserExport, Visibility
from .transport import AsyncTransport


class AsyncUsers:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def visibility(self, user: str, viewer: str, *, groups: Iterable[str] | None = None) -> Visibility:
        """Whether the viewer may see the user, and why. With `groups`, only those of the viewer's groups count."""
        path = f"{user_path(user)}/visibility/{quote(user_id(viewer), safe='')}"
        query = {"groups": None if groups is None else ",".join(to_list(groups, "groups"))}
        return cast(Visibility, await self._transport.call("GET", path, query=query))

    async def ban(self, user: str, *, expires_in: float | None = None) -> Ban:
        """Disconnects the user and locks them out, for `expires_in` seconds or until `unban`. Their data stays."""
        body = without_none(expires_in_s=whole_seconds(expires_in))
        return cast(Ban, await self._transport.call("PUT", f"{user_path(user)}/ban", body))

    async def get_ban(self, user: str) -> Ban:
        return cast(Ban, await self._transport.call("GET", f"{user_path(user)}/ban"))

    def list_bans(self) -> AsyncIterator[BannedUser]:
        """The banned users, sorted by ID."""
        return self._transport.items("/bans", "bans")

    async def unban(self, user: str) -> None:
        await self._transport.call("DELETE", f"{user_path(user)}/ban")

    async def revoke_tokens(
        self, user: str, *, keep_for: float | None = None, issued_before: datetime | int | None = None
    ) -> None:
        """Disconnects the user, and rejects the tokens that were issued so far. Newer tokens work.

        Args:
            user: The user ID.
            keep_for: The seconds for which old tokens are rejected. Default: forever.
            issued_before: The cutoff for `iat`, at most 300 s ahead. An integer is in Unix milliseconds.
                Default: the next full second.
        """
        body = without_none(keep_s=whole_seconds(keep_for), issued_before=unix_ms(issued_before))
        await self._transport.call("POST", f"{user_path(user)}/revoke-tokens", body)

    async def set_last_seen(self, user: str, at: datetime | int) -> None:
        """Imports a last-seen time, unless the user ever had a session. An integer is in Unix milliseconds."""
        await self._transport.call("PUT", f"{user_path(user)}/last-seen", {"at": unix_ms(at)})

    async def export(self, user: str) -> UserExport:
        """Everything that is stored for the user, including private data."""
        return cast(UserExport, await self._transport.call("GET", f"{user_path(user)}/export"))

    async def delete(self, user: str, *, revoke: bool = True) -> None:
        """Revokes the user's tokens, ends their sessions and mutual contacts, and deletes their data.

        Args:
            user: The user's ID.
            revoke: `False` keeps the tokens valid, for tests.
        """
        await self._transport.call("DELETE", user_path(user), query=None if revoke else {"revoke": "false"})
