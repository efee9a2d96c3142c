# listeners[1].name: "Outside": already used by the listener at 0.0.0.0:9094 (the listener of the kafka setting is named after its security protocol)
listeners: [{name: OUTSIDE, listen: "0.0.0.0:9094"}, {name: Outside, listen: "0.0.0.0:9095"}]
