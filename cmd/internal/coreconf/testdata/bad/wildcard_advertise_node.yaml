# advertiseNode: ":9093": must be an address that others can connect to
advertiseNode: ":9093"
