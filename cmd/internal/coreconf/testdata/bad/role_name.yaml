# acl.roles: "gateways": must be backup, bridge, command, connect, gateway or monitor
acl: {roles: {gateways: {users: "User:a"}}}
