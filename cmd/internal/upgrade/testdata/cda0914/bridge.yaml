mappings: mappings.yaml
readings: {topic: sluice.readings, format: avro}
schemaRegistry: {urls: ["https://core-1:8081"], user: bridge, passwordFile: bridge.password, ca: core.pem}
dashboard:
  commands:
    anonymous: true
    hosts: [dashboard.city.example]
    buttons:
      - label: {en: Switch on, fr: Allumer}
        devices: ["lamp-*"]
        payload: "ON"
        topic: "cmnd/{device}/POWER"
        responseTopic: "stat/{device}/POWER"
        ttl: 5m
alerts:
  rules:
    - {name: leak, topic: city, filter: ["city/+/leak/#"], labels: {site: north}, equals: [true], horizon: 30d}
    - {name: mode, topic: city, measures: [mode], notEquals: [auto, manual]}
  notify:
    - name: team
      secret: example-secret
      slack: {url: "{secret}", text: "{text}"}
      ca: chat.pem
      builtin: true
      groupBy: [rule, zone]
      groupWait: 10s
      groupInterval: 10m
      repeatInterval: 4h
      maxPerHour: 20
    - {name: channel, secret: example-secret, slack: {channel: "#alerts"}}
    - {name: office, secret: example-secret, teams: {url: "{secret}", text: "{text}"}}
    - {name: manager, alertmanager: {url: "https://alerts.example", headers: {X-Site: north}}}
    - {name: alive, heartbeat: 5m, webhook: {url: "https://alive.example/ping"}}
    - name: phones
      secret: example-secret
      twilio:
        account: AC00000000000000000000000000000000
        keySid: SK00000000000000000000000000000000
        from: "+33199000001"
        to: ["+33639980002"]
        text: "{text}"
        url: https://sms.example
    - name: mail
      mail:
        server: mail.example:587
        from: sluice@city.example
        to: [duty@city.example]
        user: sluice
        tls: starttls
        ehlo: bridge.city.example
        oauth: {tokenEndpoint: "https://id.example/token", clientId: sluice, clientSecret: example-secret, scope: mail}
    - name: mail-secret-file
      mail:
        server: mail.example:587
        from: sluice@city.example
        to: [duty@city.example]
        user: sluice
        oauth: {tokenEndpoint: "https://id.example/token", clientId: sluice, clientSecretFile: mail.secret}
    - name: mail-token-file
      mail:
        server: mail.example:587
        from: sluice@city.example
        to: [duty@city.example]
        user: sluice
        oauth: {tokenFile: mail.token}
