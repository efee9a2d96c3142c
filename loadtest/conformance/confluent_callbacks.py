"""A pytest plugin that removes a race from the kit's test of static membership with confluent-kafka.

The test counts a member's rebalance callbacks as soon as all members have their partitions. If the members joined one
after the other, the first member keeps its partitions in the last cooperative rebalance, and its callback for that
rebalance may not have been polled yet. The test then mistakes it for a new rebalance. The plugin polls the pending
callbacks before each count, so a rebalance that the coordinator really starts still fails the test.
"""
from typing import Any

import pytest


@pytest.fixture(autouse=True)
def poll_pending_callbacks(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if (request.module.__name__, request.node.originalname) != ("test_confluent_kafka", "test_static_membership"):
        return
    shares = request.module.shares

    def shares_after_callbacks(*members: Any) -> list[set[int]]:
        shares(*members)
        for member in members:
            member.c.poll(1)
        return shares(*members)

    monkeypatch.setattr(request.module, "shares", shares_after_callbacks)
