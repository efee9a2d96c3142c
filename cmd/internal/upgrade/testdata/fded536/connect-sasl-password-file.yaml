sasl:
  mechanism: SCRAM-SHA-512
  user: city
  passwordFile: city.password
