acl:
  verifyGatewayNames: true
  roles:
    gateway: {users: ["User:gateway/*"], write: [mqtt]}
