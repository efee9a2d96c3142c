"""A device on the shadow client of AWS's SDK. Usage: shadow.py PORT report|converge|clear|offline

It connects to the gateway on this machine, and exits with an error if a response is missing or wrong.
"""
import queue
import sys
from collections.abc import Callable
from typing import Any

from awscrt import io, mqtt
from awsiot import iotshadow

NAME, QOS, TIMEOUT = "lamp", mqtt.QoS.AT_LEAST_ONCE, 60
port, step = int(sys.argv[1]), sys.argv[2]
client = mqtt.Client(io.ClientBootstrap.get_or_create_static_default(), None)
connection = mqtt.Connection(client=client, host_name="127.0.0.1", port=port, client_id=NAME, clean_session=True)
connection.connect().result(TIMEOUT)
shadow = iotshadow.IotShadowClient(connection)


def subscribe(method: Any, request: Any) -> Callable[[], Any]:
    """Returns a function that waits for the next message."""
    messages: queue.Queue[Any] = queue.Queue()
    method(request(thing_name=NAME), QOS, messages.put)[0].result(TIMEOUT)
    return lambda: messages.get(timeout=TIMEOUT)


def report(values: dict[str, Any], **fields: Any) -> None:
    state = iotshadow.ShadowState(reported=values)
    shadow.publish_update_shadow(iotshadow.UpdateShadowRequest(thing_name=NAME, state=state, **fields), QOS)


accepted = subscribe(shadow.subscribe_to_update_shadow_accepted, iotshadow.UpdateShadowSubscriptionRequest)
rejected = subscribe(shadow.subscribe_to_update_shadow_rejected, iotshadow.UpdateShadowSubscriptionRequest)
documents = subscribe(shadow.subscribe_to_shadow_updated_events, iotshadow.ShadowUpdatedSubscriptionRequest)
got = subscribe(shadow.subscribe_to_get_shadow_accepted, iotshadow.GetShadowSubscriptionRequest)
deleted = subscribe(shadow.subscribe_to_delete_shadow_accepted, iotshadow.DeleteShadowSubscriptionRequest)
delta = subscribe(shadow.subscribe_to_shadow_delta_updated_events, iotshadow.ShadowDeltaUpdatedSubscriptionRequest)

if step == "report":
    report({"brightness": 10}, client_token="first")
    response = accepted()
    assert (response.client_token, response.version) == ("first", 1), response
    assert documents().current.state.reported == {"brightness": 10}
    report({"brightness": 11}, version=7)
    assert rejected().code == 409
elif step == "converge":
    event = delta()
    assert event.state == {"brightness": 80, "mode": "eco"}, event
    report(event.state, version=event.version)
    assert accepted().version == event.version + 1
elif step == "clear":
    assert delta().state == {"reboot": True}
    state = iotshadow.ShadowState(desired={"reboot": None})
    shadow.publish_update_shadow(iotshadow.UpdateShadowRequest(thing_name=NAME, state=state), QOS)
    while "reboot" in documents().current.state.desired:
        pass  # the operator's change may come first
else:
    assert delta().state == {"brightness": 30}
    shadow.publish_get_shadow(iotshadow.GetShadowRequest(thing_name=NAME), QOS)
    state = got().state
    assert state.delta == {"brightness": 30} and state.reported == {"brightness": 80, "mode": "eco"}, state
    shadow.publish_delete_shadow(iotshadow.DeleteShadowRequest(thing_name=NAME), QOS)
    assert deleted().version > 4
connection.disconnect().result(TIMEOUT)
