# Example rules for the simulated city. Traffic and air quality alerts fire in the rush hours, and parking alerts
# around noon. To use your own rules, run `sluice dev --alerts FILE`; docs/data/alerts.md describes the syntax.
rules:
  - name: traffic jam
    topic: mqtt
    measures: [traffic]
    above: 45
    until: 40
    for: 30s
  - name: bad air
    topic: mqtt
    measures: [air_quality]
    above: 35
    until: 30
    for: 30s
  - name: car park full
    topic: mqtt
    measures: [parking]
    by: device
    above: 98
    until: 90
    for: 1m
    severity: info
# To be notified, add a target; docs/data/notifications.md describes them.
#notify:
#  - name: operations
#    builtin: true
#    groupBy: [rule]
#    repeatInterval: 4h
#    maxPerHour: 30
#    mail: {server: "mail.example.org:587", from: sluice@example.org, to: [operations@example.org]}
