name: north
timezone: Europe/Paris
mqtt:
  tls: {listen: "127.0.0.1:8883", cert: mqtt.pem, key: mqtt.key, clientCA: devices.pem, clientAuth: optional, legacy: true}
  webSocket: {tlsListen: "127.0.0.1:8084"}
http: {tlsListen: "127.0.0.1:8443"}
buffer: {whenFull: thin, thinEvery: 5}
routing:
  - {filter: "alarm/#", topic: alarms, timestamp: "json:time", timezone: Europe/Lisbon, lane: alarms}
  - {filter: "#", topic: mqtt}
devices:
  publish: ["plant/${user}/#"]
  subscribe: ["commands/${user}"]
  limits: {messagesPerSecond: 10, bytesPerSecond: 20000, messageBytes: 4096}
  certificateNames: ['dns:(.+)\.devices\.example', serial]
  revocationList: revoked.crl
  certificateLifetime: 8760h
  topic: sluice.devices
  interval: 1m
tokens:
  keys: https://id.example/jwks
  ca: id.pem
  issuer: https://id.example
  audience: [gateways]
  userClaim: device
  clockSkew: 5m
uplink:
  lanes: [{name: alarms, newestFirst: true}, {name: default}]
  tls: {enabled: true}
report: {interval: 1m, topic: reports}
remote: {publicKey: "MCowBQYDK2VwAyEASA8eBjAV2AF9AC49ThyeHWPBIK8YZTP2ymgqhojz6wQ=", topic: configurations, interval: 1h, confirmWithin: 5m}
