# acl.roles: "gateways": must be backup, bridge, command, connect, gateway or monitor (line 2)
acl: {roles: {gateways: {users: "User:a"}}}
