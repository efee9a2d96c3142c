login:
  protocol: SASL_SSL
  mechanisms: [PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER]
  clientAuth: requested
  principalRules: "RULE:^CN=([^,]+).*$/$1/,DEFAULT"
listeners:
  - name: outside
    listen: 0.0.0.0:9094
    advertise: kafka.example:9094
    tls: {cert: outside.pem, key: outside.key, ca: partners.pem}
    login: {protocol: SASL_SSL, mechanisms: [SCRAM-SHA-512], clientAuth: required, principalRules: DEFAULT}
advertiseNode: core-2.example:9093
openMetrics: false
tls:
  kafka: {cert: kafka.pem, key: kafka.key, ca: clients.pem}
  node: {cert: node.pem, key: node.key, ca: nodes.pem}
  http: {cert: http.pem, key: http.key, ca: operators.pem}
  revocationList: revoked.crl
  nodeOptional: true
loginMax: 12h
firstUser: {name: admin, passwordFile: admin.password}
tokens:
  keys: https://id.example/jwks
  ca: id.pem
  issuer: https://id.example
  audience: [sluice, kafka]
  userClaim: email
  clockSkew: 10s
acl: {superUsers: ["User:admin"], allowEveryoneIfNoAclFound: false}
audit: {file: audit.jsonl, topic: false}
