# kafka: "9092": must be host:port (line 2)
kafka: "9092"
