# firstUser.password: was redacted by `sluice config print`: set the real password (line 2)
firstUser: {name: admin, password: <redacted>}
