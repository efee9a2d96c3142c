"""Publishes with QoS 1 and 2 while servers and nodes fail, and checks the topic and two persistent subscribers."""

import random
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import ailments
from cluster import NODES, PORTS, SERVERS, Client, Process, active, await_health, kcat, until

stopping = threading.Event()
thread_errors: list[threading.ExceptHookArgs] = []
threading.excepthook = thread_errors.append
republished: set[str] = set()  # after their PUBREL; see Client.observe


def paho_publisher(qos: int, version: int) -> tuple[threading.Thread, Callable[[], set[str]]]:
    name = f"qos{qos}-paho{version}"
    client = Client(name, version=version)

    def run() -> None:
        while not stopping.wait(0.05) and len(client.published) < 65535:
            client.publish(f"load/{name}", f"{name}-{len(client.published)}", qos)
        client.flush()
        republished.update(client.republished())

    return threading.Thread(target=run, daemon=True), client.acknowledged


def mosquitto_publisher(qos: int) -> tuple[threading.Thread, Callable[[], set[str]]]:
    name = f"qos{qos}-mosquitto"
    acknowledged: set[str] = set()

    def run() -> None:
        number = 0
        while not stopping.wait(0.2):
            number += 1
            command = f"timeout 20 mosquitto_pub -h 127.0.0.1 -p {PORTS[1883]} -d -q {qos}"
            command += f" -t load/{name} -m {name}-{number}"
            log = subprocess.run(command.split(), capture_output=True, text=True).stdout
            if "received PUBACK" in log or "received PUBCOMP" in log:
                acknowledged.add(f"{name}-{number}")

    return threading.Thread(target=run, daemon=True), acknowledged.copy


def strike(target: Process, fault: str, seconds: float) -> None:
    if fault == "pause":
        target.send(signal.SIGSTOP)
        time.sleep(seconds)
        target.send(signal.SIGCONT)
        return
    target.end(signal.SIGTERM if fault == "restart" else signal.SIGKILL)
    time.sleep(seconds)
    target.start(wiped=fault == "wipe")


def inject(data: str, faults: int, rng: random.Random, counters: list[Callable[[], set[str]]]) -> None:
    def await_progress() -> None:
        before = [len(acknowledged()) for acknowledged in counters]
        until("all publishers make progress", lambda: all(len(a()) > n for a, n in zip(counters, before, strict=True)))

    for number in range(1, faults + 1):
        server, node, other = active(), rng.choice(list(NODES)), rng.choice(list(SERVERS))
        names = rng.choice([[server], [server], [server], [other], [node], [server, node]])
        fault, seconds = rng.choice(["kill", "kill", "pause", "pause", "wipe", "wipe", "restart"]), rng.uniform(1, 9)
        print(f"{number:3} {fault} {' and '.join(names)} for {seconds:.1f} s; {server} is active")
        threads = [threading.Thread(target=strike, args=(Process(data, name), fault, seconds)) for name in names]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        await_health()
        await_progress()


def verify(where: str, read: Callable[[], list[str]], acknowledged: set[str], exact: bool) -> bool:
    """With exact, a QoS 2 message must be there once, unless its client has published it twice."""
    until(f"{where} has every acknowledged message", lambda: acknowledged <= set(read()))
    repeated = [payload for payload, count in Counter(read()).items() if count > 1]
    wrong = [payload for payload in repeated if exact and payload.startswith("qos2") and payload not in republished]
    if wrong:
        print(f"FAILED  {where} has {len(wrong)} QoS 2 messages twice: {wrong[:10]}")
    else:
        twice = dict(Counter(payload.rpartition("-")[0] for payload in repeated))
        print(f"ok      {where} has all {len(acknowledged)} acknowledged messages; twice: {twice}")
    return not wrong


def main(data: str, faults: int, seed: int) -> bool:
    print(f"{faults} faults with SEED={seed}")
    subscriber, log = Client("paho-subscriber").subscribe("load/#", 2), Path(data, "mosquitto_sub.out")
    subscribe = f"mosquitto_sub -h 127.0.0.1 -p {PORTS[1883]} -c -i mosquitto-subscriber -q 1 -t load/#".split()
    subprocess.run([*subscribe, "-E"], check=True)
    with log.open("w") as out, subprocess.Popen(subscribe, stdout=out) as mosquitto:
        try:
            publishers = [paho_publisher(qos, version) for qos in (1, 2) for version in (4, 5)]
            publishers += [mosquitto_publisher(qos) for qos in (1, 2)]
            for thread, _ in publishers:
                thread.start()
            ailments.try_all(data)
            inject(data, faults, random.Random(seed), [counter for _, counter in publishers])
            stopping.set()
            for thread, _ in publishers:
                thread.join()
            acknowledged = {payload for _, counter in publishers for payload in counter()}
            print(f"Paho has published {len(republished)} QoS 2 messages again after their PUBREL")
            assert not thread_errors, thread_errors
            return all([
                verify("the topic", lambda: kcat("-C", "-t", "mqtt", "-e", "-q").split(), acknowledged, True),
                verify("Paho's QoS 2 subscriber", subscriber.received.copy, acknowledged, True),
                verify("mosquitto_sub with QoS 1", lambda: log.read_text().split(), acknowledged, False),
            ])
        finally:
            mosquitto.kill()


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])) else 1)
