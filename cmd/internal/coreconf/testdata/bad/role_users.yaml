# acl.roles.gateway.users[0]: "depot": must be a principal, such as User:alice (line 2)
acl: {roles: {gateway: {users: depot}}}
