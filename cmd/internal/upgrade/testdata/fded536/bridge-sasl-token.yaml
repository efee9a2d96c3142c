sasl:
  mechanism: OAUTHBEARER
  token: example-token
  extensions: {cluster: north}
