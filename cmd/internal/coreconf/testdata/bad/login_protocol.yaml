# login.protocol: "SASL": must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL (line 2)
login: {protocol: SASL}
