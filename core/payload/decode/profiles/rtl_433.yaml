# rtl_433 with -F mqtt. By default it publishes each reception twice: as JSON on .../events, and field by field below
# .../devices. The two give different devices, so that no series counts a reading twice.
mappings:
  - &events
    name: rtl_433
    match: {filter: ["rtl_433/events", "rtl_433/**/events"], has: model}
    device: "${topic}/${field:model}/${field:channel|default:}/${field:id|default:}/${field:subtype|default:}"
    exclude: [mic, mod, protocol, message_type, sequence_num, "freq*", data, rows, codes, raw_msg]
    fields: &units
      "*_C": {unit: °C}
      "*_F": {unit: °F}
      humidity: {unit: "%"}
      moisture: {unit: "%"}
      "*_hPa": {unit: hPa}
      "*_kPa": {unit: kPa}
      "*_PSI": {unit: psi}
      "*_km_h": {unit: km/h}
      "*_m_s": {unit: m/s}
      "*_mi_h": {unit: mph}
      "*_deg": {unit: °}
      "*_mm": {unit: mm}
      "*_mm_h": {unit: mm/h}
      "*_in": {unit: in}
      "*_mV": {unit: mV}
      "*_V": {unit: V}
      "*_A": {unit: A}
      "*_W": {unit: W}
      "*_kWh": {unit: kWh}
      "*_lux": {unit: lx}
      rssi: {unit: dB}
      snr: {unit: dB}
      noise: {unit: dB}

  - {<<: *events, name: rtl_433-custom-base, match: {filter: ["**/events", "**/RTL_433toMQTT"], has: [model, mic]}}

  - name: rtl_433-statistics
    match: {filter: rtl_433/+/states, has: frames}
    select: frames

  - name: rtl_433-identifiers
    match:
      filter: ["rtl_433/**/time", "rtl_433/**/id", "rtl_433/**/channel", "rtl_433/**/subtype", "rtl_433/**/protocol",
        "rtl_433/**/mic", "rtl_433/**/mod", "rtl_433/**/message_type", "rtl_433/**/sequence_num"]
    ignore: true

  - name: rtl_433-devices
    match: {filter: ["rtl_433/devices/#", "rtl_433/+/devices/#"]}
    fields: *units
