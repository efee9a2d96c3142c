# acl.roles.gateway: "city/*/temp": must be a topic name, which may contain {name} and end in *
acl: {roles: {gateway: {users: "User:a", write: "city/*/temp"}}}
