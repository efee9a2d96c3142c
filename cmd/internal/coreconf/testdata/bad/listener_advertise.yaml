# listeners[0].advertise: "city.example:0": the port must not be 0 (line 2)
listeners: [{name: OUTSIDE, listen: "0.0.0.0:9094", advertise: "city.example:0"}]
