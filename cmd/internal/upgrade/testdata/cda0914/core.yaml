properties: {transaction.max.timeout.ms: "3600000"}
httpHosts: [core.city.example]
schemaRegistry:
  listen: 127.0.0.1:8081
  tls: {cert: registry.pem, key: registry.key, ca: clients.pem}
acl:
  roles:
    gateway: {users: ["User:north"], write: [mqtt]}
    bridge: {users: ["User:bridge"], read: [mqtt]}
