# ESPHome's MQTT component publishes <prefix>/<type>/<name>/state. The prefix, by default the node's name, is the device.
mappings:
  - name: esphome
    match: {filter: ["**/sensor/+/state", "**/binary_sensor/+/state", "**/switch/+/state", "**/number/+/state"]}
    device: "${1..-4}"
    measure: "${-2}"
