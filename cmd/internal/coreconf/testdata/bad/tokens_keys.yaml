# tokens.keys: must be set, because the listener SASL_PLAINTEXT offers OAUTHBEARER
login: {mechanisms: [OAUTHBEARER]}
