mappings: mappings.yaml
schemaRegistry: {urls: ["https://core-1:8081"], user: connect, passwordFile: connect.password, ca: core.pem}
connectors:
  - {name: table, topics: [mqtt], postgres: {url: "postgres://city@db.example/city", table: readings, columns: [text]}}
  - {name: files, topics: [mqtt], files: {dir: /var/lib/export, format: csv, columns: [text, labels]}}
  - {name: lake, topics: [mqtt], files: {location: "s3://lake/city", rows: records, flushInterval: 1m}}
  - name: influx-1
    topics: [mqtt]
    influx:
      url: https://influx.example
      database: city
      retentionPolicy: year
      user: city
      passwordFile: influx.password
      measurement: sensors
      columns: [text]
      retention: 30d
  - name: influx-2
    topics: [mqtt]
    influx: {url: "https://influx.example", org: city, bucket: sensors, tokenFile: influx.token}
  - name: orders
    topic: orders
    from:
      url: postgres://city@db.example/shop
      table: orders
      column: created
      after: "2026-01-31T12:00:00Z"
      clockZone: Europe/Paris
