# firstUser.password: was redacted when this configuration was printed: set it again
firstUser: {name: admin, password: <redacted>}
