# The Things Stack 3. The measures are the fields of the decoded payload, and rssi and snr of the best gateway.
mappings:
  # The program drops joins, downlink events and uplinks without application data. A time in the decoded payload
  # overrides received_at.
  - &uplink
    name: thingsstack
    match: {filter: "v3/+/devices/+/#", has: end_device_ids}
    jq: |
      select(.uplink_message | .f_port > 0 or .decoded_payload)
      | {received_at, rssi: ([.uplink_message.rx_metadata[]?.rssi] | max),
         snr: ([.uplink_message.rx_metadata[]?.snr] | max)} as $radio
      | .uplink_message.decoded_payload |= if length > 0 then $radio + . else empty end
    root: uplink_message.decoded_payload
    hint: the uplink has no decoded payload; set an uplink payload formatter in The Things Stack
    device: "${1..4}"
    position:
      lat: [uplink_message.locations.user.latitude, uplink_message.locations.frm-payload.latitude]
      lon: [uplink_message.locations.user.longitude, uplink_message.locations.frm-payload.longitude]
    fields:
      rssi: {unit: dBm}
      snr: {unit: dB}

  - <<: *uplink
    name: thingsstack-webhook
    match: {has: end_device_ids.device_id}
    device: "${topic}/${field:end_device_ids.application_ids.application_id|default:}/${field:end_device_ids.device_id}"

  - name: thingsstack-downlink
    match: {filter: ["v3/+/devices/+/down/push", "v3/+/devices/+/down/replace"]}
    ignore: true
