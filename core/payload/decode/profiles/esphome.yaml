# ESPHome's MQTT component publishes <prefix>/<type>/<name>/state. The prefix is the device. The filters cover the
# default prefix, which is the node's name, and esphome/<name>.
mappings:
  # Sensors, text sensors and binary sensors. JSON on such a topic comes from other firmware.
  - &sensor
    name: esphome
    match:
      filter: [+/sensor/+/state, +/binary_sensor/+/state, "esphome/+/*sensor/+/state"]
      payload: "!{*"
    format: text
    device: "${1..-4}"
    measure: "${-2}"

  # Other entities may share a name with a sensor, so their measures are named like switch.pump.
  - <<: *sensor
    name: esphome-entity
    match:
      filter: [+/switch/+/state, +/number/+/state, +/select/+/state, esphome/+/+/+/state]
      payload: "!{*"
    measure: "${-3}.${-2}"

  - name: esphome-light
    match: {filter: [+/light/+/state, esphome/+/light/+/state], has: [state, color_mode]}
    device: "${1..-4}"
    measure: "light.${-2}"

  - name: esphome-log
    match:
      filter: [+/debug, esphome/+/debug]
      payload: ["*[E][*", "*[W][*", "*[I][*", "*[C][*", "*[D][*", "*[V][*", "*[VV][*"]
    ignore: true

  - name: esphome-control
    match: {filter: [+/switch/+/command, esphome/+/+/+/command, "esphome/discover/#", "esphome/ping/+"]}
    ignore: true
