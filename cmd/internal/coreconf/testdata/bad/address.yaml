# kafka: "9092": must be host:port
kafka: "9092"
