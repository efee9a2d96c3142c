# kafka: "::1:9092": must be host:port, with brackets around an IPv6 address: [::1]:9092 (line 2)
kafka: "::1:9092"
