sasl:
  mechanism: PLAIN
  user: city
  password: example-password
