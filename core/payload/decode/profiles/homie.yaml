# The Homie convention. Topics that begin with $ describe a device, except for its statistics. Values need no mapping.
mappings:
  - name: homie-statistics
    match: {filter: homie/+/$stats/+}
    device: "${1..2}"

  - name: homie-state
    match: {filter: "homie/**/$state"}
    format: text
    measure: state
    device: "${1..-2}"

  - name: homie-description
    match: {filter: ["homie/**/$*/#", homie/+/+/+/set]}
    ignore: true
