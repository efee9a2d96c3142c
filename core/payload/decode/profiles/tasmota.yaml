# Tasmota with its default FullTopic, %prefix%/%topic%/. The topics tele/plug1/... and stat/plug1/... belong to the
# device tasmota/plug1.
mappings:
  # A Zigbee bridge reports for its devices. The measures of a second endpoint are named like 2.Power.
  - name: tasmota-zigbee
    match: {filter: ["tele/**/SENSOR", "tele/**/RESULT"], has: ZbReceived}
    jq: |
      .ZbReceived | to_entries[]
      | {Name: (.value.Name // .key)} + (.value | if .Endpoint > 1 then {"\(.Endpoint)": .} end)
    device: "tasmota/${2..-2}/${field:Name}"
    exclude: ["*Endpoint", "*Group", Device]
    fields:
      Temperature: {unit: °C}
      Humidity: {unit: "%"}
      Pressure: {unit: hPa}
      BatteryPercentage: {unit: "%"}
      BatteryVoltage: {unit: V}

  # Each beacon in range is a device.
  - name: tasmota-beacon
    match: {filter: "tele/**/SENSOR", has: IBEACON.MAC}
    device: "tasmota/${2..-2}/${field:IBEACON.MAC}"

  - &sensor
    name: tasmota-sensor
    match: {filter: "tele/**/SENSOR", payload: "{*"}
    device: &device "tasmota/${2..-2}"
    fields:
      "*.Temperature*": {unit: "°${field:TempUnit}"}
      "*.DewPoint": {unit: "°${field:TempUnit}"}
      "*.Humidity": {unit: "%"}
      "*.*Pressure": {unit: "${field:PressureUnit}"}
      "*.Illuminance": {unit: lx}
      "*.CarbonDioxide": {unit: ppm}
      "*.PM*": {unit: µg/m³}
      "ENERGY.Total*": {unit: kWh}
      "ENERGY.Today*": {unit: kWh}
      "ENERGY.Yesterday*": {unit: kWh}
      "ENERGY.Period*": {unit: Wh}
      "ENERGY.Power*": {unit: W}
      "ENERGY.ApparentPower*": {unit: VA}
      "ENERGY.ReactivePower*": {unit: var}
      "ENERGY.Voltage*": {unit: V}
      "ENERGY.Current*": {unit: A}
      "ENERGY.Frequency*": {unit: Hz}

  - &state
    name: tasmota-state
    match: {filter: "tele/**/STATE", payload: "{*"}
    device: *device
    exclude: [Uptime, Sleep, SleepMode, Hostname, IPAddress, Berry, Wifi.AP, Color, HSBColor]
    fields:
      UptimeSec: {unit: s}
      Vcc: {unit: V}
      Wifi.RSSI: {unit: "%"}
      Wifi.Signal: {unit: dBm}

  - name: tasmota-power
    match: {filter: "stat/**/POWER*"}
    device: *device

  - name: tasmota-online
    match: {filter: "tele/**/LWT", payload: [Online, Offline]}
    format: text
    device: *device
    measure: online
    fields:
      value: {values: {Online: true, Offline: false}}

  # Responses to the Status command.
  - {<<: *sensor, name: tasmota-status-sensor, match: {filter: "stat/**/STATUS*", has: StatusSNS}, jq: .StatusSNS}
  - {<<: *state, name: tasmota-status-state, match: {filter: "stat/**/STATUS*", has: StatusSTS}, jq: .StatusSTS}
  - {name: tasmota-status, match: {filter: "stat/**/STATUS*", payload: '{"Status*'}, ignore: true}

  # Changes of state are readings. Other results confirm settings.
  - name: tasmota-result
    match: {filter: "stat/**/RESULT", payload: "{*"}
    jq: 'with_entries(select(.key | test("^(POWER|Dimmer|Button|Switch|Shutter)[0-9]*$"))) | select(length > 0)'
    device: *device
    text: "*.Action"

  - name: tasmota-control
    match:
      filter: ["cmnd/+/**", tasmota/discovery/+/config, tasmota/discovery/+/sensors, "tele/**/INFO1", "tele/**/INFO2",
        "tele/**/INFO3"]
    ignore: true

failures:
  - match: {filter: ["**/RESULT", "**/COMMAND"], has: Command}
    jq: 'select(.Command == "Unknown" or .Command == "Error") | {reason: "the device responded: Command \(.Command)"}'
