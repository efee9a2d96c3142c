# acl.superUsers[1]: "bob": must be a principal, such as User:alice (line 2)
acl: {superUsers: ["User:alice", bob]}
