# ChirpStack with JSON encoding. The measures are the fields of the codec's object, and the best rssi and snr of all
# gateways. Devices are identified by their EUI, because their names need not be unique.
mappings:
  # The program keeps uplinks with application data, battery levels and locations, and drops other events. A time in
  # the object overrides received_at.
  - &uplink
    name: chirpstack
    match: {filter: application/+/device/+/event/+, has: deviceInfo}
    jq: |
      {received_at: .time, rssi: ([.rxInfo[]?.rssi] | max), snr: ([.rxInfo[]?.snr] | max)} as $radio
      | .object //= if .batteryLevel > 0 then {batteryLevel} else .location end
      | select(.fPort > 0 or .object)
      | .object |= if length > 0 then $radio + . else empty end
    root: object
    hint: the uplink has no decoded payload; set a codec in ChirpStack's device profile
    device: "${1..4}"
    displayName: "${field:deviceInfo.deviceName|field:deviceName}"
    fields:
      rssi: {unit: dBm}
      snr: {unit: dB}
      batteryLevel: {unit: "%"}

  - <<: *uplink
    name: chirpstack-webhook
    match: {has: [deviceInfo.devEui, deduplicationId]}
    device: "${topic}/${field:deviceInfo.devEui}"

  - name: chirpstack-webhook-event # logs and acknowledgements of transmission
    match: {has: [deviceInfo.devEui, deviceInfo.tenantId]}
    ignore: true

  - name: chirpstack-downlink
    match: {filter: application/+/device/+/command/down}
    ignore: true

  # Version 3, which some gateways have built in.
  - &version3
    <<: *uplink
    name: chirpstack3
    match: {filter: "application/+/device/+/#", has: [applicationID, devEUI]}
    jq: |
      {received_at: (.publishedAt // ([.rxInfo[]?.time | strings] | min)),
       rssi: ([.rxInfo[]?.rssi] | max), snr: ([.rxInfo[]?.loRaSNR] | max)} as $radio
      | .object //= if .batteryLevel > 0 then {batteryLevel} else (try (.objectJSON | fromjson) catch null) end
      | select(.fPort > 0 or .object)
      | .object |= if length > 0 then $radio + . else empty end

  - <<: *version3
    name: chirpstack3-webhook
    match: {has: [applicationID, devEUI, txInfo]}
    device: "${topic}/${field:devEUI}"
