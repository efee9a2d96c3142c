sasl:
  mechanism: OAUTHBEARER
  tokenEndpoint: https://id.example/token
  clientId: city
  clientSecretFile: city.secret
