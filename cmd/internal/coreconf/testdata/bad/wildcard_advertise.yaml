# advertise: "[::]:9092": must be an address that others can connect to
advertise: "[::]:9092"
