# advertise: "PLAINTEXT://core-1:9092": must be host:port, without a protocol (line 2)
advertise: "PLAINTEXT://core-1:9092"
