# Zigbee2MQTT with its default base topic. The device is zigbee2mqtt/<friendly name>, which may contain slashes.
mappings:
  - name: zigbee2mqtt-availability
    match: {filter: &availability ["zigbee2mqtt/**/availability", zigbee2mqtt/bridge/state], has: state}
    root: state
    device: "${1..-2}"
    measure: online
    fields: &online
      value: {values: {online: true, offline: false}}

  - name: zigbee2mqtt-availability-text # before version 2
    match: {filter: *availability}
    format: text
    device: "${1..-2}"
    measure: online
    fields: *online

  - name: zigbee2mqtt-health
    match: {filter: zigbee2mqtt/bridge/health}
    device: "${1..2}"
    select: [os, process, mqtt]

  - name: zigbee2mqtt-control
    match: {filter: ["zigbee2mqtt/bridge/#", "zigbee2mqtt/**/set/#", "zigbee2mqtt/**/get/#", "zigbee2mqtt/**/last_seen"]}
    ignore: true

  - name: zigbee2mqtt-action
    match: {filter: "zigbee2mqtt/**/action"}
    format: text

  # JSON output, and attribute output such as zigbee2mqtt/kitchen/temperature.
  - name: zigbee2mqtt
    match: {filter: "zigbee2mqtt/**"}
    exclude: [device, update, elapsed]
    text: [action, state, system_mode, running_state]
    fields: # voltage has no unit here: it is in V or mV, depending on the device
      temperature: {unit: °C}
      "*_temperature": {unit: °C}
      "*_setpoint": {unit: °C}
      humidity: {unit: "%"}
      battery: {unit: "%"}
      pressure: {unit: hPa}
      co2: {unit: ppm}
      pm25: {unit: µg/m³}
      power: {unit: W}
      current: {unit: A}
      energy: {unit: kWh}
