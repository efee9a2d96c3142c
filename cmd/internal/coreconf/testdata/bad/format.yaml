# log.format: "xml": must be text or json (line 2)
log: {format: xml}
