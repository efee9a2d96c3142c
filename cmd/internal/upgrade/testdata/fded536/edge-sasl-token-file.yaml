uplink:
  sasl:
    mechanism: OAUTHBEARER
    tokenFile: city.token
