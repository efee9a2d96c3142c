# acl.superUsers[1]: "bob": must be written as User:alice
acl: {superUsers: ["User:alice", bob]}
