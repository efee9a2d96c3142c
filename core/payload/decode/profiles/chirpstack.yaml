# ChirpStack 4 with JSON encoding. The measures are the fields of the codec's object, and rssi and snr of the best
# gateway. Devices are identified by their EUI, because their names need not be unique.
mappings:
  # The program drops joins, acknowledgements, logs and uplinks without application data. A time in the object
  # overrides received_at.
  - &uplink
    name: chirpstack
    match: {filter: "application/+/device/+/event/+", has: deviceInfo}
    jq: |
      select(.fPort > 0 or .object)
      | {received_at: .time, rssi: ([.rxInfo[]?.rssi] | max), snr: ([.rxInfo[]?.snr] | max)} as $radio
      | .object |= if length > 0 then $radio + . else empty end
    root: object
    hint: the uplink has no decoded payload; set a codec in ChirpStack's device profile
    device: "${1..4}"
    labels: {name: "${field:deviceInfo.deviceName}"}
    fields:
      rssi: {unit: dBm}
      snr: {unit: dB}

  - <<: *uplink
    name: chirpstack-webhook
    match: {has: deviceInfo.devEui}
    device: "${topic}/${field:deviceInfo.devEui}"

  - name: chirpstack-downlink
    match: {filter: "application/+/device/+/command/down"}
    ignore: true
