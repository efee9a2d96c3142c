# advertise: "PLAINTEXT://core-1:9092": must be host:port, without a protocol before it
advertise: "PLAINTEXT://core-1:9092"
