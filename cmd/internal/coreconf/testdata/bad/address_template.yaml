# advertise: "${HOST}:9092": the host must be a name or an IP address (line 2)
advertise: "${HOST}:9092"
