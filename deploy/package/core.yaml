# Configuration of the core node (sluice.service). Omitted settings have their defaults; see settings-core.md in the
# manual. After a change:
#   sluice config check /etc/sluice/core.yaml
#   systemctl restart sluice

# The node ID. It is unique in the cluster and must not change while the node keeps its data directory.
id: 1

data: /var/lib/sluice

# Listen addresses for Kafka clients, for other nodes, and for the HTTP API and metrics. For access from other machines,
# use an address that they can reach, such as 10.0.0.1:9092.
kafka: 127.0.0.1:9092
node: 127.0.0.1:9093
http: 127.0.0.1:9644

# The schema registry is off until it has a listen address.
#schemaRegistry: {listen: "127.0.0.1:8081"}

# The node addresses of all nodes; use the same list on each. Set it before the first start: a node without it creates
# a separate cluster.
#join: ["10.0.0.1:9093", "10.0.0.2:9093", "10.0.0.3:9093"]
