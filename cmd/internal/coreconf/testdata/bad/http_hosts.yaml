# httpHosts[0]: "core.example:9644": must be a host name, without a protocol, port or wildcard (line 2)
httpHosts: core.example:9644
