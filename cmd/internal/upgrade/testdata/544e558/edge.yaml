name: north
commands: {enabled: true, roaming: true}
shadows: {enabled: true}
sparkplug: {writable: "plant/#"}
routing:
  - {filter: "alarm/#", topic: alarms, publish: [{target: site, topic: "copy/${2..}", retain: true}]}
  - {filter: "#", topic: mqtt}
modbus:
  - {url: "tcp://meter.example", units: [{name: meter-1, id: 7, map: testdata/cda0914/meter.csv, align: true}]}
opcua:
  - name: press
    url: opc.tcp://press.example:4840
    points: testdata/544e558/points.csv
    zone: north
    trust: press.pem
    security: sign
    policy: Basic256Sha256
    cert: opcua.pem
    key: opcua.key
    user: north
    passwordFile: press.password
    interval: 2s
    sampling: 500ms
    queueSize: 100
    heartbeat: 10m
    correctClock: true
    writes: true
    timeout: 5s
    channelLifetime: 30m
  - {name: oven, url: "opc.tcp://oven.example", points: testdata/544e558/points.csv, security: none, poll: true}
mqttSources:
  - {name: office, broker: "tcp://office.example", filters: ["office/#"], commands: ["office/+/set"]}
mqttTargets:
  - name: site
    broker: ssl://site.example:8883
    version: 3.1.1
    clientId: north-out
    user: north
    password: example-password
    keepAlive: 30s
    budgetBytes: 64MiB
    tls: {ca: site.pem, cert: north.pem, key: north.key}
uplink:
  tls: {ca: ca.pem, cert: gateway.pem, key: gateway.pem}
  renew: true
  proxy: {url: "http://proxy.example:3128", user: north, password: example-password}
updates:
  firmwareKeys: [MCowBQYDK2VwAyEAj0ZkuecfNyLEMBU7wL88Mo4ka2LKZhQ52pXcSvwLFv8=]
  programKeys: [MCowBQYDK2VwAyEASA8eBjAV2AF9AC49ThyeHWPBIK8YZTP2ymgqhojz6wQ=]
  listen: 127.0.0.1:8081
  url: http://gateway.example:8081
  cacheBytes: 64MiB
  bytesPerSecond: 100000
  minUptime: 2m
  confirmWithin: 30m
