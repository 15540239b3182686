"""Checks the Keycloak section of docs/guides/identity-providers.md against a real Keycloak. Start it with `run`."""

import json
import secrets
import time
import unittest
from pathlib import Path
from typing import Any

from servers import PASSWORD, Api, Response, grant, keycloak, rollcall

GUIDE = Path(__file__).resolve().parents[2] / "docs/guides/identity-providers.md"
ACME = "~2Fworkspaces~2Facme"
LIGHTWEIGHT = {"client.use.lightweight.access.token.enabled": "true"}
REFRESHING = {"client_credentials.use_refresh_token": "true"}
# The clients that `azp` lists, so that the other rules decide about their tokens.
LISTED = ["web", "mobile", "unscoped", "no-groups", "job", "bare-job", "light", "light-partial", "light-complete"]


def mapper(kind: str, config: dict[str, str]) -> dict[str, Any]:
    config = {"access.token.claim": "true", "id.token.claim": "true"} | config
    return {"name": kind, "protocol": "openid-connect", "protocolMapper": f"oidc-{kind}-mapper", "config": config}


def lightweight(*mappers: dict[str, Any]) -> list[dict[str, Any]]:
    return [each | {"config": each["config"] | {"lightweight.claim": "true"}} for each in mappers]


AUDIENCE = mapper("audience", {"included.custom.audience": "rollcall"})
GROUPS = mapper("group-membership", {"claim.name": "groups", "full.path": "true"})
SUBJECT = mapper("sub", {})


class Recipe(unittest.TestCase):
    realm: Api
    node: Api
    issuer: str
    workspaces: str
    acme: str

    @classmethod
    def setUpClass(cls) -> None:
        server = cls.enterClassContext(keycloak())
        server.ok("POST", "/admin/realms", {"realm": "example", "enabled": True})
        cls.realm = Api(f"{server.url}/admin/realms/example", server.token)
        cls.issuer = f"{server.url}/realms/example"
        scope = {"name": "rollcall", "protocol": "openid-connect", "protocolMappers": [AUDIENCE, GROUPS]}
        cls.realm.ok("POST", "/client-scopes", scope)
        cls.add_client("web", "rollcall")
        cls.workspaces = cls.realm.ok("POST", "/groups", {"name": "workspaces"}).created_id
        cls.acme = cls.add_group(cls.workspaces, "acme")

        config = GUIDE.read_text().partition("### Keycloak\n```toml\n")[2].partition("```")[0]
        config = config.replace("https://keycloak.example.com", server.url).replace('["web"]', json.dumps(LISTED))
        assert cls.issuer in config, "the guide's issuer has changed"
        cls.node = cls.enterClassContext(rollcall(config))

    @classmethod
    def add_client(cls, name: str, *scopes: str, **fields: object) -> str:
        client = {
            "clientId": name,
            "secret": PASSWORD,
            "directAccessGrantsEnabled": True,
            "defaultClientScopes": ["basic", "profile", "roles", *scopes],
            "optionalClientScopes": ["microprofile-jwt", "offline_access"],
        }
        return cls.realm.ok("POST", "/clients", client | fields).created_id

    @classmethod
    def add_group(cls, parent: str, name: str) -> str:
        return cls.realm.ok("POST", f"/groups/{parent}/children", {"name": name}).created_id

    def setUp(self) -> None:
        self.username = secrets.token_hex(8)
        user = {
            "username": self.username,
            "firstName": "Ada",
            "lastName": "Lovelace",
            "email": f"{self.username}@example.com",
            "enabled": True,
            "credentials": [{"type": "password", "value": PASSWORD}],
            "groups": ["/workspaces/acme"],
        }
        self.user = self.realm.ok("POST", "/users", user).created_id

    def join(self, group: str) -> None:
        self.realm.ok("PUT", f"/users/{self.user}/groups/{group}")

    def grant(self, client: str, grant_type: str, **form: str) -> Response:
        return grant(self.issuer, client_id=client, client_secret=PASSWORD, grant_type=grant_type, **form)

    def tokens(self, client: str = "web", scope: str = "openid") -> dict[str, str]:
        # `iat` is in seconds, and only a later one replaces the groups.
        time.sleep(1.01 - time.time() % 1)
        response = self.grant(client, "password", username=self.username, password=PASSWORD, scope=scope)
        assert response.status == 200, response
        return dict(response.body)

    def sign_in(self, client: str = "web", scope: str = "openid") -> str:
        return self.tokens(client, scope)["access_token"]

    def machine_token(self, name: str, *, has_scope: bool, **fields: object) -> str:
        client = self.add_client(name, "rollcall", "service_account", serviceAccountsEnabled=True, **fields)
        path = f"/clients/{client}/default-client-scopes"
        for scope in self.realm.ok("GET", path).body:
            if scope["name"] == "service_account" and not has_scope:
                self.realm.ok("DELETE", f"{path}/{scope['id']}")
        return str(self.grant(name, "client_credentials").body["access_token"])

    def expect_groups(self, token: str, *expected: str) -> None:
        groups = Api(self.node.url, token).ok("GET", "/v1/users/me/groups").body["groups"]
        assert {entry["group"] for entry in groups} == set(expected), groups

    def expect_rejection(self, token: str, cause: str, status: int = 401) -> None:
        response = Api(self.node.url, token).request("GET", "/v1/users/me/groups")
        assert response.status == status, response
        assert cause in response.body["detail"], response

    def test_a_member_has_a_name_and_groups(self) -> None:
        self.expect_groups(self.sign_in(), ACME)
        profile = self.node.ok("GET", f"/v1/users/{self.user}/profile").body
        assert profile["name"] == "Ada Lovelace", profile

    def test_refreshed_tokens_work_also_in_offline_sessions(self) -> None:
        for scope in ["openid", "openid offline_access"]:
            refreshed = self.grant("web", "refresh_token", refresh_token=self.tokens("web", scope)["refresh_token"])
            self.expect_groups(refreshed.body["access_token"], ACME)

    def test_an_id_token_is_rejected(self) -> None:
        self.expect_rejection(self.tokens()["id_token"], "typ: ")

    def test_roles_do_not_become_groups(self) -> None:
        self.expect_groups(self.sign_in("web", "openid microprofile-jwt"), ACME)

    def test_a_machine_without_the_service_account_scope_is_rejected(self) -> None:
        self.expect_rejection(self.machine_token("bare-job", has_scope=False), "sid: ")

    def test_a_machine_with_a_session_is_rejected(self) -> None:
        self.expect_rejection(self.machine_token("job", has_scope=True, attributes=REFRESHING), "client_id: ")
        self.expect_rejection(self.machine_token("unlisted-job", has_scope=False, attributes=REFRESHING), "azp: ")

    def test_a_second_client_needs_the_client_scope(self) -> None:
        self.add_client("mobile", "rollcall")
        self.expect_groups(self.sign_in("mobile"), ACME)
        self.add_client("unscoped")
        self.expect_rejection(self.sign_in("unscoped"), "aud: ")

    def test_a_client_with_only_the_audience_erases_groups_unless_azp_rejects_it(self) -> None:
        self.expect_groups(self.sign_in(), ACME)
        self.add_client("unlisted", protocolMappers=[AUDIENCE])
        self.expect_rejection(self.sign_in("unlisted"), "azp: ")
        self.add_client("no-groups", protocolMappers=[AUDIENCE])
        self.expect_groups(self.sign_in("no-groups"))

    def test_a_subgroup_does_not_include_its_parent(self) -> None:
        self.join(self.add_group(self.acme, "design"))
        self.realm.ok("DELETE", f"/users/{self.user}/groups/{self.acme}")
        self.expect_groups(self.sign_in(), f"{ACME}~2Fdesign")

    def test_a_renamed_group_is_a_new_group(self) -> None:
        group = self.add_group(self.workspaces, "old")
        self.join(group)
        self.expect_groups(self.sign_in(), ACME, "~2Fworkspaces~2Fold")
        self.realm.ok("PUT", f"/groups/{group}", {"name": "new"})
        self.expect_groups(self.sign_in(), ACME, "~2Fworkspaces~2Fnew")

    def test_a_long_cyrillic_name_is_skipped_with_a_warning_about_its_length(self) -> None:
        for letters in [18, 19]:
            self.join(self.add_group(self.workspaces, "я" * letters))
        self.expect_groups(self.sign_in(), ACME, "~2Fworkspaces~2F" + "~D1~8F" * 18)
        deadline = time.monotonic() + 10
        while "too long" not in (warnings := str(self.node.ok("GET", "/v1/cluster/status").body["warnings"])):
            assert time.monotonic() < deadline, warnings
            time.sleep(0.2)

    def test_a_lightweight_token_needs_three_mappers(self) -> None:
        self.add_client("light", "rollcall", attributes=LIGHTWEIGHT)
        self.expect_rejection(self.sign_in("light"), "sub: ")
        complete = lightweight(SUBJECT, AUDIENCE, GROUPS)
        self.add_client("light-complete", attributes=LIGHTWEIGHT, protocolMappers=complete)
        self.expect_groups(self.sign_in("light-complete"), ACME)
        partial = [*lightweight(SUBJECT, AUDIENCE), GROUPS]
        self.add_client("light-partial", attributes=LIGHTWEIGHT, protocolMappers=partial)
        self.expect_groups(self.sign_in("light-partial"))

    def test_a_disabled_user_has_access_until_a_ban(self) -> None:
        token = self.sign_in()
        self.realm.ok("PUT", f"/users/{self.user}", {"enabled": False})
        self.expect_groups(token, ACME)
        self.node.ok("PUT", f"/v1/users/{self.user}/ban", {})
        self.expect_rejection(token, "banned", 403)

    def test_a_token_outlasts_a_sign_out_until_it_is_revoked(self) -> None:
        token = self.sign_in()
        self.realm.ok("POST", f"/users/{self.user}/logout")
        self.expect_groups(token, ACME)
        self.node.ok("POST", f"/v1/users/{self.user}/revoke-tokens", {})
        self.expect_rejection(token, "revoked")
        self.expect_groups(self.sign_in(), ACME)


if __name__ == "__main__":
    unittest.main()
