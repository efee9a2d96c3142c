# firstUser.password: was redacted by `sluice config print`: set the real password
firstUser: {name: admin, password: <redacted>}
