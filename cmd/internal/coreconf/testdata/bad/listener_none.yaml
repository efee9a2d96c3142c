# kafka: no Kafka listener is configured: set kafka to host:port, or add one under listeners (line 2)
kafka: ""
