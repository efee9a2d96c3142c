# listeners[1].name: "Outside": the listener at 0.0.0.0:9094 already has this name (the default listener, set by `kafka`, uses its security protocol as its name) (line 2)
listeners: [{name: OUTSIDE, listen: "0.0.0.0:9094"}, {name: Outside, listen: "0.0.0.0:9095"}]
