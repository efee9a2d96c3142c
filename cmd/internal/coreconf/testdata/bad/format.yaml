# log.format: "xml": must be text or json
log: {format: xml}
