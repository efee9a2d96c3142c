core: ["core-1:9092"]
dashboard: {listen: "0.0.0.0:8090", topics: [levels, mqtt]}
pidFile: /run/sluice-bridge.pid
log: {level: error, format: json}
