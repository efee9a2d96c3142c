# join[1]: "core-3": must be host:port (line 2)
join: [core-1:9093, core-3]
