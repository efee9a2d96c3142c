# The Things Stack 3. The measures are the fields of the decoded payload, and the best rssi and snr of all gateways.
mappings:
  # The program drops joins, downlink events and uplinks without application data. A time in the decoded payload
  # overrides received_at.
  - &uplink
    name: thingsstack
    match: {filter: "v3/+/devices/+/#", has: end_device_ids}
    jq: |
      {received_at, rssi: ([.uplink_message.rx_metadata[]?.rssi] | max),
        snr: ([.uplink_message.rx_metadata[]?.snr] | max)} as $radio
      | select(.uplink_message | .f_port > 0 or .frm_payload or .decoded_payload)
      | .uplink_message.decoded_payload |= if length > 0 then $radio + . else empty end
    root: uplink_message.decoded_payload
    hint: the uplink has no decoded payload; set an uplink payload formatter in The Things Stack
    device: "${1..4}"
    position:
      lat: uplink_message.locations.user.latitude
      lon: uplink_message.locations.user.longitude
    fields:
      rssi: {unit: dBm}
      snr: {unit: dB}

  - <<: *uplink
    name: thingsstack-webhook
    match: {has: [end_device_ids.device_id, uplink_message]}
    device: "${topic}/${field:end_device_ids.application_ids.application_id|default:}/${field:end_device_ids.device_id}"

  - name: thingsstack-webhook-event
    match: {has: [end_device_ids.device_id, correlation_ids]}
    ignore: true

  - name: thingsstack-downlink
    match: {filter: [v3/+/devices/+/down/push, v3/+/devices/+/down/replace]}
    ignore: true
