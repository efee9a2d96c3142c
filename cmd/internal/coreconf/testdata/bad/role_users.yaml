# acl.roles.gateway.users[0]: "depot": must be a principal, such as User:alice
acl: {roles: {gateway: {users: depot}}}
