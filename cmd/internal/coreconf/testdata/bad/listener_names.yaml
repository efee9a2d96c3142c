# listeners[1].name: "Outside": the listener at 0.0.0.0:9094 already has this name (the listener that the kafka setting defines is named after its security protocol)
listeners: [{name: OUTSIDE, listen: "0.0.0.0:9094"}, {name: Outside, listen: "0.0.0.0:9095"}]
