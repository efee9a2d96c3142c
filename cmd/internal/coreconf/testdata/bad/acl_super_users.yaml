# acl.superUsers[1]: "bob": must be a principal, such as User:alice
acl: {superUsers: ["User:alice", bob]}
