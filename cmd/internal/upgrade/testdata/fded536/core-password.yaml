login: {protocol: SASL_PLAINTEXT}
firstUser: {name: admin, password: example-password}
