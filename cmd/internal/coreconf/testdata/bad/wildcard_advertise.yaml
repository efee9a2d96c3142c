# advertise: "[::]:9092": must be an address that others can connect to, not a wildcard such as 0.0.0.0 (line 2)
advertise: "[::]:9092"
