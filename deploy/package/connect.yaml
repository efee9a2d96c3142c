# Configuration of the connectors (sluice-connect.service). Omitted settings have their defaults; see settings-connect.md
# in the manual. After a change:
#   sluice config check --kind connect /etc/sluice/connect.yaml
#   systemctl restart sluice-connect

# Bootstrap servers of the cluster.
core: ["127.0.0.1:9092"]

# Listen address for /healthz, /livez, /status and /metrics.
http: 127.0.0.1:8091

# At least one connector is required. This one writes all readings to CSV files, which are never deleted.
connectors:
  - name: archive
    topics: [mqtt]
    files: {dir: /var/lib/sluice-connect/archive, format: csv}
#  - name: database
#    topics: [mqtt]
#    postgres: {url: "postgres://sluice@db.example/city", table: readings}
