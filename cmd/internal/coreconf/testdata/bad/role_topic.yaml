# acl.roles.gateway: "city/*/temp": must be a topic name; the placeholder {name} and a trailing * are allowed (line 2)
acl: {roles: {gateway: {users: "User:a", write: "city/*/temp"}}}
