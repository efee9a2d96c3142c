acl:
  verifyGatewayNames: true
  roles:
    gateway: {users: ["User:gateway/*"], write: [mqtt]}
listeners:
  - {name: GATEWAYS, listen: "127.0.0.1:9094", tls: {cert: kafka.pem, key: kafka.key, ca: clients.pem}}
enrolment:
  cert: gateway-ca.pem
  key: gateway-ca.key
  validity: 30d
  remoteKey: MCowBQYDK2VwAyEASA8eBjAV2AF9AC49ThyeHWPBIK8YZTP2ymgqhojz6wQ=
tiering: {location: "s3://records/city", cacheBytes: 64MiB}
