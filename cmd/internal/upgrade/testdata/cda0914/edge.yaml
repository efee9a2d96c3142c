name: north
mappings: mappings.yaml
sparkplug: {requestRebirth: true}
routing:
  - {filter: "meters/#", topic: meters, decode: true, keepOriginal: true}
  - {filter: "tanks/#", topic: tanks, window: 1m, windowGrace: 10s}
  - {filter: "pumps/#", topic: pumps, deadBand: {absolute: 0.5, percent: 2, heartbeat: 10m, measures: {temperature: 0.2}}}
  - {filter: "#", topic: mqtt}
modbus:
  - url: rtu:///dev/ttyUSB0
    baud: 9600
    parity: none
    stopBits: 2
    timeout: 2s
    pause: 20ms
    units:
      - name: meter-1
        id: 7
        map: testdata/cda0914/meter.csv
        zone: north
        interval: 30s
        order: CDAB
        maxGap: 4
        maxRegisters: 60
        writes: true
        writeMultiple: true
mqttSources:
  - name: plant
    broker: ssl://broker.example:8883
    filters: ["plant/#"]
    qos: 1
    version: "5"
    clientId: north-plant
    user: north
    password: example-password
    keepAlive: 30s
    skipRetained: true
    tls: {ca: broker.pem, cert: north.pem, key: north.key}
  - {name: office, broker: "tcp://office.example", filters: ["office/#"], user: north, passwordFile: office.password}
uplink: {linger: 20ms}
commands: {enabled: true, queueLimit: 10, poll: 1m}
presence: {enabled: true, identity: client, heartbeat: 1m, grace: 10s, httpTimeout: 1h}
