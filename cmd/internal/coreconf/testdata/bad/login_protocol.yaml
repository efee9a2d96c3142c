# login.protocol: "SASL": must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
login: {protocol: SASL}
