# login.protocol: PLAINTEXT: conflicts with the listener's settings: the certificate and mechanisms imply SASL_PLAINTEXT
login: {protocol: PLAINTEXT, mechanisms: [PLAIN]}
