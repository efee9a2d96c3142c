sasl:
  mechanism: OAUTHBEARER
  tokenEndpoint: https://id.example/token
  clientId: city
  clientSecret: example-secret
  scope: read write
  tokenCA: id.pem
