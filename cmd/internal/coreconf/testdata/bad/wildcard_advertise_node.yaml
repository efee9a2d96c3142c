# advertiseNode: ":9093": must be an address that others can connect to, not a wildcard such as 0.0.0.0 (line 2)
advertiseNode: ":9093"
