rules:
  - name: hot
    topic: city
    zones: ["north*"]
    measures: [temperature]
    devices: ["t-*"]
    keys: ["city/*"]
    by: device
    function: maximum
    window: 10m
    above: 30
    until: 28
    for: 2m
    late: 1h
    severity: critical
    text: {en: "{zone} is hot", fr: "Il fait chaud : {zone}"}
  - {name: empty, topic: levels, by: key, field: data.0.level, below: 0.5}
notify:
  - name: chat
    rules: ["h*"]
    severity: warning
    firingOnly: true
    language: fr
    secret: example-secret
    webhook: {url: "https://chat.example/{secret}", method: PUT, headers: {Content-Type: text/plain}, body: "{text}"}
  - {name: sms, secretFile: sms.secret, webhook: {url: "https://sms.example/{secret}"}}
  - name: mail
    mail:
      server: mail.example:587
      from: sluice@city.example
      to: [duty@city.example]
      user: sluice
      password: example-password
      subject: "{rule}"
      body: "{text}"
  - name: office
    mail: {server: "mail.example:465", from: sluice@city.example, to: [office@city.example], user: sluice, passwordFile: mail.password}
  - name: siren
    mqtt: {broker: "tcp://gateway.example:1883", topic: "sirens/{zone}", body: "{state}", retain: true, user: sluice, password: example-password}
  - name: sign
    mqtt: {broker: "ssl://gateway.example:8883", topic: signs, user: sluice, passwordFile: mqtt.password}
