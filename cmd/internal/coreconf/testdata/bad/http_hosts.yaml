# httpHosts[0]: "core.example:9644": must be a host name, without a protocol, port or wildcard
httpHosts: core.example:9644
