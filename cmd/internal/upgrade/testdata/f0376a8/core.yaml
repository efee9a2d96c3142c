id: 2
data: /var/lib/sluice
kafka: 10.0.0.2:9092
advertise: core-2.example:9092
node: 10.0.0.2:9093
http: 10.0.0.2:9644
profiles: true
rack: rack2
join: [core-1:9093, core-3:9093]
pidFile: /run/sluice.pid
reserveBytes: 2147483648
limits: {connections: 5000, connectionsPerHost: 100, requestBytes: 268435456, unsentBytes: 131072}
scrub: {bytesPerSecond: 4194304, interval: 12h}
topics: {partitions: 12, replicationFactor: 2, offsetsPartitions: 20}
tls:
  kafka: {cert: kafka.pem, key: kafka.key, ca: clients.pem}
  node: {cert: node.pem, key: node.key, ca: nodes.pem}
log: {level: debug, format: json}
