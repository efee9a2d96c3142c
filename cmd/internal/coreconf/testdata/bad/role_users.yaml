# acl.roles.gateway.users[0]: "depot": must be written as User:alice
acl: {roles: {gateway: {users: depot}}}
