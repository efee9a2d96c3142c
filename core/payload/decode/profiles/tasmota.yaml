# Tasmota with its default FullTopic, %prefix%/%topic%/.
mappings:
  - name: tasmota
    match: {filter: ["tele/**/SENSOR", "tele/**/STATE"]}
    device: "tasmota/${2..-2}"
    fields:
      "*.Temperature": {unit: "${field:TempUnit}"}
