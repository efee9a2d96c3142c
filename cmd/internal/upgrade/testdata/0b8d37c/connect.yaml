connectors:
  - {name: influx, topics: [mqtt], influx: {url: "https://influx.example", database: city, tags: [channel]}}
