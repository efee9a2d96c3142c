# A node of a cluster of three that clients reach from other machines.
id: 2
rack: rack2
kafka: 0.0.0.0:9092
advertise: core-2.example:9092
join: [core-1:9093, core-3:9093]
reserveBytes: 2147483648
limits: {connectionsPerHost: 100}
scrub:
  interval: 12h
topics:
  partitions: 12
