schemaRegistry: {urls: ["https://core-1:8081"]}
connectors:
  - name: influx
    topics: [mqtt]
    influx: {url: "https://influx.example", database: city, tags: [channel], uniqueTimes: true}
  - name: fields
    topics: [orders]
    postgres: {url: "postgres://city@db.example/city", table: orders, rows: fields, key: [id], createTable: true, addColumns: true}
  - name: lake
    topics: [mqtt]
    iceberg: {location: "s3://lake/tables", columns: [text], flushInterval: 1m, snapshotRetention: 2h}
  - {name: shop, topics: [orders], iceberg: {location: "s3://lake/shop", rows: records}}
  - {name: orders, topic: orders, from: {url: "postgres://city@db.example/shop", table: orders, column: id, format: avro}}
