# login.mechanisms: "SCRAM": must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER
login: {mechanisms: [SCRAM]}
