# log.level: "loud": must be debug, info, warn or error
log: {level: loud}
