# join[0]: "core-1": must be host:port (line 2)
join: core-1
