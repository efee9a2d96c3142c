dataDir: /var/lib/sluice-edge
mqtt:
  listen: 0.0.0.0:1883
  tls: {listen: "0.0.0.0:8883", cert: mqtt.pem, key: mqtt.key, clientCA: devices.pem}
  webSocket: {listen: "0.0.0.0:8083", path: /ws, origins: ["https://city.example"]}
  maxConnections: 5000
  maxSessions: 20000
  maxPacketBytes: 262144
  receiveMaximum: 100
  topicAliasMaximum: 10
  keepAliveMax: 5m
  sessionExpiryMax: 24h
  window: 50
  queueMessages: 1000
  queueBytes: 1048576
  retainedMax: 500
  connectTimeout: 5s
  writeTimeout: 10s
http: {listen: "0.0.0.0:8080", maxBodyBytes: 1048576, maxBatch: 100, timeout: 10s}
buffer: {budgetBytes: 1073741824, budgetAge: 72h, reserveBytes: 33554432, segmentBytes: 16777216, linger: 250ms, whenFull: drop-oldest}
routing:
  - {filter: "plant/+/level", topic: levels, key: "${2}", timestamp: "json:t", format: json, normalise: json, headers: {site: "${1}"}}
  - {filter: "senml/#", topic: measurements, timestamp: senml, format: senml-json, normalise: senml, noHeaders: true}
  - {filter: "#", topic: mqtt, key: "-"}
users: /etc/sluice/users.yaml
allowAnonymous: true
uplink:
  core: ["core-1:9092", "core-2:9092"]
  compression: lz4
  deadLetter: refused
  bytesPerSecond: 16000
  windows: ["22:00-06:00"]
  linger: 5s
  tls: {cert: edge.pem, key: edge.key, ca: core.pem}
pidFile: /run/sluice-edge.pid
log: {level: warn, format: json}
