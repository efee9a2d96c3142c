"""Faults that leave a server's process alive. Each yields a part of the alarm that it must raise."""

import resource
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from cluster import NODES, PORTS, SERVERS, Process, active, await_health, status, until

LIMIT = 15  # seconds until a device is acknowledged again
SLUICE = Path(__file__).parents[2] / "bin" / "sluice"


@contextmanager
def rewritten(process: Process, suffix: str, old: str, new: str) -> Iterator[None]:
    """Runs a process with a change in one of its files."""
    file = process.path.with_suffix(suffix)
    text = file.read_text()
    assert old in text, f"{file} lacks {old}"

    def restart(content: str) -> None:
        process.end(signal.SIGTERM)
        file.write_text(content)
        process.start()

    restart(text.replace(old, new))
    yield
    restart(text)


@contextmanager
def unwritable_disk(data: str) -> Iterator[str]:
    """A limit on the size of files fails every write, as a full or read-only disk does, and needs no root."""
    pid = Process(data, active()).pid()
    limits = resource.prlimit(pid, resource.RLIMIT_FSIZE)
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (0, limits[1]))
    yield "file too large"
    resource.prlimit(pid, resource.RLIMIT_FSIZE, limits)


@contextmanager
def lost_link_from_the_balancer(data: str) -> Iterator[str]:
    """The server still reaches the nodes. Nothing listens on the address that the balancer now has for it."""
    with rewritten(Process(data, "balancer"), ".cfg", SERVERS[active()] + ":", "127.0.0.19:"):
        yield "health checks reach other servers"


@contextmanager
def other_settings_and_an_expired_certificate(data: str) -> Iterator[str]:
    name = active()
    key, certificate, config = (Path(data, file) for file in ("own.key", "own.pem", "own.yaml"))

    def certify(days: int) -> None:
        sign = f"openssl x509 -new -subj /CN=edge -key {key} -days {days} -out {certificate}"
        subprocess.run(sign.split(), check=True)

    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
    certify(365)
    tls = f"mqtt: {{tls: {{listen: '{SERVERS[name]}:{PORTS[8883]}', cert: {certificate}, key: {key}}}}}\n"
    config.write_text(Path(data, "edge.yaml").read_text() + tls)
    with rewritten(Process(data, name), ".sh", "edge.yaml", config.name):
        await_health()
        await_alarm("differ in mqtt.tls")
        while (other := active()) != name:
            arguments = ["--data", str(Path(data, other)), "--http", f"{SERVERS[other]}:{PORTS[8080]}"]
            subprocess.run([SLUICE, "edge", "handover", *arguments], check=True)
            await_health()
        certify(0)
        until("the server hands over", lambda: status(name)["role"] != "active")
        yield "has expired"


@contextmanager
def deleted_topic(_data: str) -> Iterator[str]:
    """The request has the servers' client id. The core refuses it from others, but cannot prevent a restore."""

    def text(value: bytes) -> bytes:
        return struct.pack(">H", len(value)) + value

    delete_topics = struct.pack(">HHI", 20, 1, 0) + text(b"sluice-replica")
    delete_topics += struct.pack(">I", 1) + text(b"sluice.gateway-state.edge") + struct.pack(">I", 30_000)
    with socket.create_connection(("127.0.0.1", NODES["core-1"]), 60) as node, node.makefile("rb") as stream:
        node.sendall(struct.pack(">I", len(delete_topics)) + delete_topics)
        response = stream.read(int.from_bytes(stream.read(4), "big"))
    assert response.endswith(b"\0\0"), f"the deletion failed: {response!r}"
    yield "has written it again"


def await_alarm(part: str) -> None:
    until(f"an alarm has {part!r}", lambda: any(part in alarm for alarm in status(active()).get("alarms", [])))


def acknowledged() -> bool:
    command = f"timeout 2 mosquitto_pub -h 127.0.0.1 -p {PORTS[1883]} -d -q 1 -t canary -m canary"
    return "received PUBACK" in subprocess.run(command.split(), capture_output=True, text=True).stdout


def try_all(data: str) -> None:
    ailments: list[Callable[[str], AbstractContextManager[str]]] = [
        unwritable_disk, lost_link_from_the_balancer, other_settings_and_an_expired_certificate, deleted_topic,
    ]
    for ailment in ailments:
        with ailment(data) as alarm:
            began = time.monotonic()
            until("a device is acknowledged", acknowledged)
            seconds = time.monotonic() - began
            assert seconds < LIMIT, f"{ailment.__name__}: no acknowledgement for {seconds:.1f} s"
            await_alarm(alarm)
        await_health()
        print(f"ok      {ailment.__name__.replace('_', ' ')}: acknowledged after {seconds:.1f} s, with an alarm")
