# Shelly. Generation 2 and later publish JSON below a prefix, which is the device. Status topics and RPC notifications
# give the same measures, such as switch:0.apower, so enable only one of them.
mappings:
  - name: shelly-event
    match: {filter: "**/events/rpc", has: [src, method, params.events]}
    jq: '.params.events[] | {ts, (.component): {event}}'
    device: "${1..-3}"
    text: "*.event"

  - name: shelly-rpc
    match: {filter: "**/events/rpc", has: [src, method, params]}
    root: params
    device: "${1..-3}"
    exclude: &exclude ["*by_minute", "*_rev", "*timer_started_at", "*last_sync_ts", "*utc_offset", "*fs_size",
      "*ram_size", "*reset_reason", "*available_updates", sys.time, sys.unixtime]
    text: ["cover:*.state"]
    fields: &fields
      "*.tC": {unit: °C}
      "*.tF": {unit: °F}
      "*.rh": {unit: "%"}
      "*.percent": {unit: "%"}
      "*.V": {unit: V}
      "*voltage": {unit: V}
      "*current": {unit: A}
      "*.apower": {unit: W}
      "*act_power": {unit: W}
      "*aprt_power": {unit: VA}
      "*aenergy.total": {unit: Wh}
      "*_energy": {unit: Wh}
      "*freq": {unit: Hz}
      "*.lux": {unit: lx}
      "*.rssi": {unit: dBm}

  - name: shelly-system
    match: {filter: ["shelly*-*/status/sys", "shellies/+/status/sys"]}
    device: "${1..-3}"
    measure: sys
    select: [uptime, ram_free, fs_free, restart_required]
    time: record

  - &status
    name: shelly-status
    match: {filter: ["shelly*-*/status/+", "shellies/+/status/+"]}
    device: "${1..-3}"
    measure: "${-1}"
    exclude: *exclude
    text: state
    fields: *fields

  # With a custom prefix, only the name of a component, such as switch:0, shows that a Shelly sent the message.
  - <<: *status
    name: shelly-status-custom-prefix
    match:
      filter: ["**/status/*:0", "**/status/*:1", "**/status/*:2", "**/status/*:3", "**/status/temperature:*"]
      has: id

  - name: shelly-control
    match:
      filter: ["shelly*-*/rpc", "shelly*-*/command/#", "shelly*-*/announce", "shelly*-*/debug/log", shellies/announce,
        shellies/command, shellies/+/announce, shellies/+/settings, shellies/+/rpc, shellies/+/debug/log,
        "shellies/**/command/#", "shellies/**/set", shellies/+/sensor/act_reasons, shellies/+/sensor/unit]
    ignore: true

  # Generation 1 publishes below shellies/<id>, mostly one value per topic. Its times are local.
  - name: shelly-gen1-json
    match: {filter: "shellies/+/**", payload: "{*"}
    device: "${1..2}"
    measure: "${3..}"
    time: record
    exclude: [serial, mac, cfg_changed_cnt, actions_stats, update, "*counters", "*timer_*", ram_total, fs_size]
    text: event

  - name: shelly-gen1-sensor
    match: {filter: shellies/+/sensor/+}
    format: text
    device: "${1..2}"
    fields: # the unit of temperature is a setting of the device
      humidity: {unit: "%"}
      battery: {unit: "%"}
      lux: {unit: lx}
      state: {name: open, values: {open: true, close: false}}

  - name: shelly-gen1
    match: {filter: "shellies/+/**"}
    format: text
    device: "${1..2}"
    measure: "${3..}"
    fields:
      temperature: {unit: °C}
      temperature_f: {unit: °F}
      "*/power": {unit: W}
      "*voltage": {unit: V}
      "*/current": {unit: A}
      "*energy": {unit: Wmin}
      "*/total*": {unit: Wh}

failures:
  - match: {filter: "**/rpc", has: [src, error.code]}
    jq: '{reason: "the device responded with error \(.error.code): \(.error.message)"}'
