# Many devices and bridges, among them ESPHome and rtl_433, announce their connection with "online" and a will of
# "offline".
mappings:
  - name: availability
    match: {filter: ["**/status", "**/availability", zigbee2mqtt/bridge/state], payload: [online, offline]}
    format: text
    device: "${1..-2}"
    measure: online
    fields:
      value: {values: {online: true, offline: false}}
  # A Mosquitto bridge announces its own connection, which is no device.
  - name: broker-connection
    match: {filter: "$SYS/broker/connection/+/state"}
    ignore: true
