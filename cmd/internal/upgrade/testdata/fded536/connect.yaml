core: ["core-1:9092"]
tls: {enabled: true, cert: connect.pem, key: connect.key, ca: core.pem}
http: 127.0.0.1:8091
connectors:
  - name: database
    topics: [mqtt, levels]
    skip: true
    newest: true
    postgres: {url: "postgres://city@db.example/city", table: public.records, rows: records}
  - {name: files, topics: [mqtt], files: {dir: /var/lib/export, format: parquet}}
  - {name: service, topics: [mqtt], http: {url: "https://service.example/in", headers: {X-Site: north}, tokenFile: service.token}}
  - name: orders
    topic: orders
    from: {url: "mysql://city@db.example/shop", passwordFile: db.password, table: orders, column: id, key: customer, every: 30s}
pidFile: /run/sluice-connect.pid
log: {level: warn, format: json}
