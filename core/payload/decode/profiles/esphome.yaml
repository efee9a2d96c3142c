# ESPHome's MQTT component.
mappings:
  - name: esphome
    match: {filter: ["**/sensor/+/state", "**/binary_sensor/+/state"]}
    device: "${1..-4}"
    measure: "${-2}"
