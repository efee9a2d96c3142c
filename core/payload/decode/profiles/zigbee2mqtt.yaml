# Zigbee2MQTT with its default base topic and JSON output.
mappings:
  - name: zigbee2mqtt-control
    match: {filter: ["zigbee2mqtt/bridge/#", "zigbee2mqtt/**/set/#", "zigbee2mqtt/**/get/#"]}
    ignore: true
