devices: {limit: 5000, gatewayLimit: 500}
alerts:
  rules:
    - {name: warm, topic: city, select: tag.use=freezer, by: device, above: -15}
