# Mappings define how messages are decoded into readings. Most devices need none. Changes apply within two seconds.
# docs/reference/mappings.md describes the syntax, and `sluice readings test` decodes a sample message.

# timezone: Europe/Paris    # of device times without an offset
# devices: devices.csv      # columns: device, name, zone, lat, lon

mappings:
#  - name: boilers
#    match: {filter: "plant/+/boiler"}
#    device: "boiler-${2}"
#    zone: plant
#    fields:
#      t1: {name: temperature, scale: 0.1, unit: Cel}
