"""A device on AWS's SDK, with a certificate and default settings. Usage: defaults.py PORT CA KEYS

It publishes a retained level, and expects the echo from each MQTT node of node-red.mjs.
"""
import queue
import sys

from awscrt import mqtt
from awsiot import mqtt_connection_builder

QOS, TIMEOUT = mqtt.QoS.AT_LEAST_ONCE, 120
port, ca, keys = sys.argv[1:]
connection = mqtt_connection_builder.mtls_from_path(
    endpoint="127.0.0.1", port=int(port), cert_filepath=keys + ".pem", pri_key_filepath=keys + ".key",
    ca_filepath=ca, client_id="lamp")
connection.connect().result(TIMEOUT)
echoes: queue.Queue[tuple[str, bytes]] = queue.Queue()
connection.subscribe("echo/+", QOS, lambda topic, payload, **_: echoes.put((topic, payload)))[0].result(TIMEOUT)

# The first level is retained, because Node-RED may not have subscribed yet. The second matches two live subscriptions.
for level, retain in ((b"1", True), (b"2", False)):
    connection.publish("water/7/level", level, QOS, retain=retain)[0].result(TIMEOUT)
    missing = {(f"echo/{node}", level) for node in ("v4", "v5-all", "v5-levels")}
    while missing:
        print("waiting for", sorted(missing), file=sys.stderr)
        missing.discard(echoes.get(timeout=TIMEOUT))
connection.disconnect().result(TIMEOUT)
