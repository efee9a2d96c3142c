rules:
  - {name: warm, topic: city, select: tag.use=freezer, by: device, above: -15}
