"""Controls the processes of `REPLICATED=1 deploy/cluster.sh`, and connects Paho clients to them."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import paho.mqtt.client as paho

# The reserved ports, by the default that each replaces.
PORTS = {n: int(os.environ[f"PORT_{n}"]) for n in (1883, 8080, 8883, 9092, 9093, 9192, 9193, 9292, 9293)}
SERVERS = {f"edge-{n}": f"127.0.0.1{n}" for n in (1, 2, 3)}
NODES = {f"core-{n}": PORTS[8992 + 100 * n] for n in (1, 2, 3)}  # their Kafka ports
PEERS = {f"core-{n}": PORTS[8993 + 100 * n] for n in (1, 2, 3)}  # their node-to-node ports
BROKERS = ",".join(f"127.0.0.1:{port}" for port in NODES.values())
TIMEOUT = 180  # seconds for anything to happen


def until(what: str, condition: Callable[[], Any]) -> Any:
    """Returns the first true result of a condition, or ends the test."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        result = condition()
        if result:
            return result
        time.sleep(0.1)
    raise SystemExit(f"FAILED  not within {TIMEOUT} s: {what}")


def status(server: str) -> dict[str, Any]:
    try:
        with urllib.request.urlopen(f"http://{SERVERS[server]}:{PORTS[8080]}/status", timeout=1) as response:
            return json.load(response)["replication"]
    except OSError:
        return {"role": "down", "standbys": []}


def role(server: str) -> str:
    return status(server)["role"]


def active(other_than: str = "") -> str:
    return until("a server is active", lambda: [s for s in SERVERS if s != other_than and role(s) == "active"])[0]


def kcat(*arguments: str) -> str:
    return subprocess.run(["kcat", "-b", BROKERS, *arguments], capture_output=True, text=True, timeout=TIMEOUT).stdout


def in_sync() -> bool:
    topics = json.loads(kcat("-L", "-J") or "{}").get("topics")
    return bool(topics) and all(len(p["isrs"]) == len(NODES) for t in topics for p in t["partitions"])


def await_health() -> None:
    until("all replicas are in sync", in_sync)
    until("two standbys are ready", lambda: sorted(map(role, SERVERS)) == ["active", "standby", "standby"])
    until("the active server lists them", lambda: len(status(active())["standbys"]) == 2)


class Process:
    """A server or node."""

    def __init__(self, data: str, name: str) -> None:
        self.name, self.path = name, Path(data, name)

    def pid(self) -> int:
        return int(self.path.with_suffix(".pid").read_text())

    def send(self, number: signal.Signals) -> None:
        os.kill(self.pid(), number)

    def end(self, number: signal.Signals = signal.SIGKILL) -> None:
        pid = self.pid()
        os.kill(pid, number)

        def gone() -> bool:
            try:
                return ") Z " in Path(f"/proc/{pid}/stat").read_text() and len(os.listdir(f"/proc/{pid}/task")) == 1
            except OSError:
                return True

        until(f"{self.name} has ended", gone)

    def start(self, wiped: bool = False) -> None:
        environment, before = dict(os.environ), self.pid()
        if wiped:
            shutil.rmtree(self.path)
        if wiped and self.name in NODES:
            others = ",".join(f"127.0.0.1:{port}" for name, port in PEERS.items() if name != self.name)
            environment["JOIN"] = f"--join {others} --replace"
        subprocess.run(["setsid", "--fork", self.path.with_suffix(".sh")], env=environment, check=True)
        until(f"{self.name} has started", lambda: self.pid() != before)


class Client:
    """A Paho client that reconnects by itself, and records what is acknowledged and what it receives."""

    def __init__(self, name: str, host: str = "127.0.0.1", version: int = 4, will: str = "") -> None:
        self.received: list[str] = []
        self.published: dict[str, paho.MQTTMessageInfo] = {}
        self.acked_ids: set[int] = set()
        self.subscribed = False
        self.released_ids: set[int] = set()
        self.republished_ids: set[int] = set()
        options: dict[str, Any] = {}
        if version == 5:
            properties = paho.Properties(paho.PacketTypes.CONNECT)
            properties.SessionExpiryInterval = 3600
            options = {"clean_start": False, "properties": properties}
        self.paho = paho.Client(paho.CallbackAPIVersion.VERSION2, name, None if version == 5 else False,
                                protocol=paho.MQTTProtocolVersion(version))
        self.paho.on_message = lambda _client, _data, message: self.received.append(message.payload.decode())
        self.paho.on_subscribe = lambda *_: setattr(self, "subscribed", True)
        self.paho.on_publish = lambda _client, _data, mid, code, _: self.complete(mid, code.value)
        self.paho.on_log = lambda _client, _data, _level, line: self.observe(line)
        self.paho.reconnect_delay_set(1, 1)
        if will:
            self.paho.will_set(will, name, qos=1)
        self.paho.connect_async(host, PORTS[1883], keepalive=20, **options)
        self.paho.loop_start()
        until(f"{name} connects", self.paho.is_connected)

    def complete(self, packet_id: int, reason: int) -> None:
        """A PUBCOMP has the reason 0x92 if an earlier PUBREL had arrived, but its response had not."""
        if reason < 0x80 or reason == 0x92 and packet_id in self.released_ids:
            self.acked_ids.add(packet_id)
        else:
            print(f"packet {packet_id} is rejected with the reason {reason:#x}")

    def observe(self, line: str) -> None:
        """Paho forgets that it has sent PUBREL if its first attempt to reconnect fails. It then sends the PUBLISH
        again, which MQTT forbids, and which is a new message for any broker that has received the PUBREL."""
        released = re.match(r"Sending PUBREL \(Mid: (\d+)", line)
        published = re.match(r"Sending PUBLISH \(d., q2, r., m(\d+)", line)
        if released:
            self.released_ids.add(int(released[1]))
        if published and int(published[1]) in self.released_ids:
            self.republished_ids.add(int(published[1]))

    def republished(self) -> set[str]:
        return {payload for payload, info in self.published.items() if info.mid in self.republished_ids}

    def subscribe(self, topic: str, qos: int = 1) -> "Client":
        self.paho.subscribe(topic, qos)
        until(f"the subscription to {topic} is acknowledged", lambda: self.subscribed)
        return self

    def publish(self, topic: str, payload: str, qos: int = 1, retain: bool = False) -> None:
        """A client may publish 65,535 messages, because each is known by its packet id."""
        self.published[payload] = self.paho.publish(topic, payload, qos, retain)

    def acknowledged(self) -> set[str]:
        return {payload for payload, info in list(self.published.items()) if info.mid in self.acked_ids}

    def flush(self) -> None:
        until("all messages are acknowledged", lambda: len(self.acked_ids) == len(self.published))

    def close(self) -> None:
        self.paho.disconnect()
        self.paho.loop_stop()
