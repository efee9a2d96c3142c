dashboard:
  series: 100000
  console: https://core-1:9644/console/
  tiles: {url: "https://tiles.example/{z}/{x}/{y}.png", attribution: City survey}
  login:
    administrators: ["sso:ana@city.example", "group:operators"]
    rolesOnly: true
    oidc:
      issuer: https://id.example
      url: https://dashboard.example/
      clientId: sluice
      clientSecretFile: oidc.secret
      ca: id.pem
      scope: email groups
      userClaim: preferred_username
      groupsClaim: realm_access.roles
data: /var/lib/sluice-bridge
history: {location: "s3://history/city", series: 50000, readings: 30d}
query: {samples: 1000000, timeout: 30s, concurrency: 3}
devices: {limit: 5000, gatewayLimit: 500, alertGroups: 20000}
desired:
  attempts: 5
  retryAfter: 2m
  profiles:
    - select: model=lamp
      values: [brightness]
      measure: dimmer
      tolerance: 1
      topic: "cmnd/{client}/Dimmer"
      payload: "{text}"
alerts:
  rules:
    - {name: warm, topic: city, select: tag.use=freezer, by: device, above: -15}
  notify:
    - {name: duty, secretFile: pagerduty.key, pagerduty: {url: "https://pager.example/v2/enqueue"}}
