# login.mechanisms: "SCRAM": must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER (line 2)
login: {mechanisms: [SCRAM]}
