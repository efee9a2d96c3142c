# Tasmota with its default FullTopic, %prefix%/%topic%/. The topics tele/plug1/... and stat/plug1/... belong to the
# device tasmota/plug1.
mappings:
  # A Zigbee bridge reports for its devices. The measures of a second endpoint are named like 2.Power.
  - name: tasmota-zigbee
    match: {filter: "tele/**/SENSOR", has: ZbReceived}
    jq: '.ZbReceived[] | if .Endpoint > 1 then {Device, Name, "\(.Endpoint)": del(.Device, .Name)} end'
    device: "tasmota/${2..-2}/${field:Name|field:Device}"
    exclude: ["*Endpoint", "*Group"]
    fields:
      Temperature: {unit: °C}
      Humidity: {unit: "%"}
      Pressure: {unit: hPa}
      BatteryPercentage: {unit: "%"}
      BatteryVoltage: {unit: V}

  - name: tasmota-sensor
    match: {filter: "tele/**/SENSOR", has: Time}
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

  - name: tasmota-state
    match: {filter: "tele/**/STATE", has: [Time, Uptime]}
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

  # A result is either a change of state or the response to a command. Only changes of state are readings.
  - name: tasmota-result
    match: {filter: "stat/**/RESULT", has: POWER}
    device: *device
    select: ["POWER*", "Dimmer*", CT]

  - name: tasmota-online
    match: {filter: "tele/**/LWT"}
    format: text
    device: *device
    measure: online
    fields:
      value: {values: {Online: true, Offline: false}}

  - name: tasmota-control
    match: {filter: ["cmnd/+/**", "tasmota/discovery/+/config", "tasmota/discovery/+/sensors", "tele/**/INFO*"]}
    ignore: true
