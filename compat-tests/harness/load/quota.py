"""Hundreds of roles that hold offers up to their quota limits, and always want more."""

import json
import random
import time

from .. import http
from . import PATIENCE, payloads
from .clients import JSON, HttpScheduler

LIMITS = {"cpus": 0.1, "mem": 128}
ROLES_PER_FRAMEWORK = 20


class Tenant:
    """A framework in several roles."""

    def __init__(self, master: str, roles: list[str]) -> None:
        self.roles = set(roles)
        self.scheduler = HttpScheduler(master, payloads.framework(roles[0]) | {"roles": roles}, offers=True)
        #: The role of each outstanding offer.
        self.offers: dict[str, str] = {}

    def await_offers(self) -> None:
        """Reads events until each role has an offer."""
        began = time.monotonic()
        while missing := self.roles - set(self.offers.values()):
            assert time.monotonic() - began < PATIENCE, f"no offer for {sorted(missing)}"
            event = self.scheduler.event()
            if event["type"] == "RESCIND":
                self.offers.pop(event["rescind"]["offer_id"]["value"], None)
            for offer in event.get("offers", {}).get("offers", []):
                self.offers[offer["id"]["value"]] = offer["allocation_info"]["role"]
                assert all(each["scalar"]["value"] <= LIMITS[each["name"]] for each in offer["resources"] if each["name"] in LIMITS), offer

    def decline(self, offer: str) -> None:
        del self.offers[offer]
        self.scheduler.call("DECLINE", decline=dict(offer_ids=[{"value": offer}], filters={"refuse_seconds": 0}))


class QuotaRoles:
    """Every second role also has a guarantee, for which the allocator keeps headroom."""

    def __init__(self, master: str, count: int) -> None:
        roles, limits = [f"quota-{number}" for number in range(count)], {name: {"value": value} for name, value in LIMITS.items()}
        configs = [dict(role=role, limits=limits, guarantees=limits if number % 2 else {}) for number, role in enumerate(roles)]
        call = dict(type="UPDATE_QUOTA", update_quota=dict(force=True, quota_configs=configs))
        response = http.request(master, "POST", "/api/v1", {"Content-Type": JSON}, json.dumps(call).encode(), PATIENCE)
        assert response.status == 200, response
        self.tenants = [Tenant(master, roles[first : first + ROLES_PER_FRAMEWORK]) for first in range(0, count, ROLES_PER_FRAMEWORK)]

    def free_quota(self, chance: random.Random) -> None:
        """Some roles fall below their limits, and must get offers again."""
        tenant = chance.choice(self.tenants)
        tenant.await_offers()
        for offer in chance.sample(sorted(tenant.offers), chance.randint(1, 5)):
            tenant.decline(offer)
        tenant.await_offers()

    def close(self) -> None:
        for tenant in self.tenants:
            tenant.scheduler.close()
