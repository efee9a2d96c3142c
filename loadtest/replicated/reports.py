"""Each function is a failure that users of another clustered broker have reported, and names the report."""

import signal
import socket
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from cluster import PORTS, SERVERS, Client, Process, active, await_health, until

data = sys.argv[1]


@contextmanager
def lost_server() -> Iterator[None]:
    """Kills the active server. It returns with an empty disk after the block."""
    server = Process(data, active())
    server.end()
    yield
    server.start(wiped=True)
    await_health()


def only_one_connection_of_a_client_gets_acknowledgements() -> None:
    """vernemq/vernemq #2075"""
    server = Process(data, active())
    old = Client("twin", SERVERS[server.name])
    server.send(signal.SIGSTOP)
    new = Client("twin", SERVERS[active(other_than=server.name)])
    old.publish("twin", "old")
    new.publish("twin", "new")
    new.flush()
    server.send(signal.SIGCONT)
    until("the replaced server disconnects its client", lambda: not old.paho.is_connected())
    assert not old.acknowledged()
    old.close()
    new.close()
    await_health()


def service_resumes_within_15_seconds() -> None:
    """thingsboard/tbmq #181"""
    client = Client("impatient")
    with lost_server():
        began = time.monotonic()
        client.publish("resumed", "text")
        client.flush()
        seconds = time.monotonic() - began
    client.close()
    print(f"        {seconds:.1f} s from the kill to the next acknowledgement")
    assert seconds < 15


def a_new_subscriber_gets_the_newest_retained_message() -> None:
    """vernemq/vernemq #2251, emqx/emqx #11711"""
    publisher = Client("retainer")
    for number in range(50):
        publisher.publish("retained", str(number), retain=True)
    publisher.flush()
    with lost_server():
        publisher.close()
        subscriber = Client("late").subscribe("retained")
        assert until("the retained message arrives", lambda: subscriber.received) == ["49"]
        subscriber.close()


def the_whole_offline_queue_arrives() -> None:
    """thingsboard/tbmq #320"""
    Client("sleeper").subscribe("queued", 2).close()
    publisher, payloads = Client("filler"), [str(number) for number in range(900)]
    for payload in payloads:
        publisher.publish("queued", payload, 2)
    publisher.flush()
    with lost_server():
        publisher.close()
        sleeper = Client("sleeper")
        until("the queue arrives", lambda: len(sleeper.received) >= len(payloads))
        assert sleeper.received == payloads
        sleeper.close()


def shared_subscriptions_survive_failover_and_failback() -> None:
    """vernemq/vernemq #595"""
    members = [Client(f"worker-{number}").subscribe("$share/workers/jobs") for number in range(2)]
    publisher = Client("employer")
    for failover in range(2):
        with lost_server():
            publisher.publish("jobs", f"first of {failover}")
            publisher.flush()
            until("the members reconnect", lambda: all(member.paho.is_connected() for member in members))
            for number in range(20):
                publisher.publish("jobs", f"{failover}-{number}")
            until("all jobs arrive", lambda: {job for m in members for job in m.received} == set(publisher.published))
    assert all(member.received for member in members)
    for client in [publisher, *members]:
        client.close()


def wills_are_published_unless_their_clients_return() -> None:
    """emqx/emqx #1667"""
    watcher = Client("watcher").subscribe("wills", 2)
    returning = Client("returning", will="wills")
    gone = Client("gone", SERVERS[active()], will="wills")  # it knows only the server that is lost
    with lost_server():
        gone.close()
        until("the will is published", lambda: watcher.received)
        returning.publish("wills", "marker")
        until("a later message arrives", lambda: "marker" in watcher.received)
    assert watcher.received == ["gone", "marker"], watcher.received
    returning.close()
    watcher.close()


def thousands_of_devices_connect_and_subscribe_at_once() -> None:
    """nats-io/nats-server #3116, #6191"""
    with ExitStack() as stack:
        devices = [stack.enter_context(socket.create_connection(("127.0.0.1", PORTS[1883]), 120)) for _ in range(2000)]
        for number, device in enumerate(devices):  # CONNECT with a persistent session, and SUBSCRIBE with QoS 1
            name = b"\x00\x05%05d" % number
            device.sendall(b"\x10\x11\x00\x04MQTT\x04\x00\x00\x00" + name + b"\x82\x0a\x00\x01" + name + b"\x01")
        for device in devices:
            assert device.makefile("rb").read(9) == b"\x20\x02\x00\x00\x90\x03\x00\x01\x01"


await_health()
for report in [
    only_one_connection_of_a_client_gets_acknowledgements,
    service_resumes_within_15_seconds,
    a_new_subscriber_gets_the_newest_retained_message,
    the_whole_offline_queue_arrives,
    shared_subscriptions_survive_failover_and_failback,
    wills_are_published_unless_their_clients_return,
    thousands_of_devices_connect_and_subscribe_at_once,
]:
    report()
    print(f"ok      {report.__name__.replace('_', ' ')} ({report.__doc__})")
