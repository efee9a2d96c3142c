# listeners[0].listen: must be set for listener OUTSIDE
listeners: [{name: OUTSIDE, advertise: "city.example:9094"}]
