# join[0]: "core-1": must be host:port
join: core-1
