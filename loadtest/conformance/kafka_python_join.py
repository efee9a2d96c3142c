"""A pytest plugin that works around a race in kafka-python 3.0, for the kit's group tests.

If a JoinGroup and SyncGroup finish between two calls of poll(), the client discards the result and keeps its previous
assignment. It then either does not join again, or joins again and may miss the result in the same way. The kit polls
two members in turn for 100 ms each, which provokes this. The coordinator's responses are correct, and are not changed
here: the plugin only makes the next poll() use the result.
"""
from kafka.coordinator.consumer import ConsumerCoordinator

_need_rejoin = ConsumerCoordinator.need_rejoin
_join_group = ConsumerCoordinator.join_group_async


def need_rejoin(self: ConsumerCoordinator) -> bool:
    return self._join_task is not None or _need_rejoin(self)


async def join_group_async(self: ConsumerCoordinator, timeout_ms: float | None = None) -> bool:
    finished = self._join_task
    if finished is not None and finished.is_done and finished.succeeded():

        async def result() -> bytes:
            return finished.value

        self._join_task = self._manager.call_soon(result)
    return await _join_group(self, timeout_ms)


ConsumerCoordinator.need_rejoin = need_rejoin
ConsumerCoordinator.join_group_async = join_group_async
