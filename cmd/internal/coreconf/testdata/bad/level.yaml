# log.level: "loud": must be debug, info, warn or error (line 2)
log: {level: loud}
