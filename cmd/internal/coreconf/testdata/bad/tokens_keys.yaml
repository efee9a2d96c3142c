# tokens.keys: must be set: the listener SASL_PLAINTEXT offers OAUTHBEARER
login: {mechanisms: [OAUTHBEARER]}
