# Meshtastic with JSON output. A gateway publishes the packets of all nodes on one topic, and "from" is the node.
mappings:
  - name: meshtastic
    match: {filter: "msh/**/json/#", has: [from, type, sender]}
    jq: |
      select(.type | IN("", "text", "nodeinfo", "neighborinfo", "traceroute", "waypoint") | not)
      | {from, timestamp, rssi, snr} + if .type == "position"
        then .payload | {lat: ((.latitude_i // 0) / 1e7), lon: ((.longitude_i // 0) / 1e7), altitude}
        else .payload end
    device: "${topic}/${field:from}"
