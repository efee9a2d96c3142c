"""A device on Paho that answers each command with "pong PAYLOAD". Usage: device.py PORT NAME 4|5"""

import sys
from typing import Any

import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

port, name, version = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])


def on_connect(client: Any, *_: Any) -> None:
    client.subscribe("$sluice/commands/+", qos=1)


def on_message(client: Any, _: Any, message: Any) -> None:
    response = b"pong " + message.payload
    if version == 5:
        properties = Properties(PacketTypes.PUBLISH)
        properties.CorrelationData = message.properties.CorrelationData
        client.publish(message.properties.ResponseTopic, response, qos=1, properties=properties)
    else:
        client.publish(message.topic.replace("/commands/", "/responses/"), response, qos=1)


device = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id=name, protocol=version)
device.on_connect = on_connect
device.on_message = on_message
device.connect("127.0.0.1", port)
device.loop_forever()
