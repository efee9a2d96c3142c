# login.protocol: PLAINTEXT: conflicts with the listener's TLS and SASL settings, which imply the protocol SASL_PLAINTEXT (line 2)
login: {protocol: PLAINTEXT, mechanisms: [PLAIN]}
