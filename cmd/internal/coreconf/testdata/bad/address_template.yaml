# advertise: "${HOST}:9092": the host must be a name or an IP address
advertise: "${HOST}:9092"
