devices:
  jwt: {keys: keys.pem, issuer: "https://id.example", audience: gateways, claim: device}
