# Sluice's own notifications, which an MQTT target may publish to a gateway, are not readings.
mappings:
  - name: sluice-alert
    match: {has: [alert, state, rule, severity, since]}
    ignore: true
