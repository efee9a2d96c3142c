# Zigbee2MQTT with its default base topic. The device is zigbee2mqtt/<friendly name>, which may contain slashes.
mappings:
  - name: zigbee2mqtt-availability
    match: {filter: ["zigbee2mqtt/**/availability", zigbee2mqtt/bridge/state], has: state}
    root: state
    device: "${1..-2}"
    measure: online
    fields:
      value: {values: {online: true, offline: false}}

  - name: zigbee2mqtt-health
    match: {filter: zigbee2mqtt/bridge/health}
    device: "${1..2}"
    select: [os, process, mqtt]

  - name: zigbee2mqtt-control
    match:
      filter: ["zigbee2mqtt/bridge/#", "zigbee2mqtt/**/set/#", "zigbee2mqtt/**/get/#", "zigbee2mqtt/**/last_seen"]
    ignore: true

  # An empty payload clears an action or a retained state.
  - {name: zigbee2mqtt-empty, match: {filter: "zigbee2mqtt/**", payload: [""]}, ignore: true}

  - name: zigbee2mqtt
    match: {filter: "zigbee2mqtt/**", payload: "{*"}
    device: "${topic}"
    exclude: [device, update, elapsed]
    text: [action, state, system_mode, running_state]
    fields: &units # voltage has no unit here: it is in V or mV, depending on the device
      temperature: {unit: °C}
      local_temperature: {unit: °C}
      device_temperature: {unit: °C}
      "*_setpoint": {unit: °C}
      humidity: {unit: "%"}
      battery: {unit: "%"}
      pressure: {unit: hPa}
      co2: {unit: ppm}
      pm25: {unit: µg/m³}
      power: {unit: W}
      current: {unit: A}
      energy: {unit: kWh}

  # With "output: attribute", each value has a topic such as zigbee2mqtt/kitchen/temperature.
  - name: zigbee2mqtt-attribute
    match: {filter: "zigbee2mqtt/+/**"}
    format: text
    fields: *units

failures:
  - match: {filter: "**/bridge/response/#", has: status}
    jq: 'select(.status == "error") | {reason: .error}'

  # A device that fails to execute a command publishes no state. Only the log names it.
  - match: {filter: "**/bridge/logging", payload: '*"error"*'}
    jq: |
      select(.level == "error") | .message as $reason | $reason
      | capture("Publish 'set' '[^']*' to '(?<name>.+?)' failed")
        // capture("No converter available for '[^']*' on '(?<name>.+?)':")
        // capture("Entity '(?<name>.+?)' is unknown")
      | {reason: $reason, topic: (($topic | rtrimstr("bridge/logging")) + .name)}
