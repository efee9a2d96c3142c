dashboard:
  login: {users: users.yaml}
  commands: {senders: [operator]}
