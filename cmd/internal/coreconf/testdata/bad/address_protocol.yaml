# advertise: "PLAINTEXT://core-1:9092": must be host:port, without a protocol
advertise: "PLAINTEXT://core-1:9092"
