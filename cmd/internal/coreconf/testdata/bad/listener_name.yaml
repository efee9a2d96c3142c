# listeners[0].name: "": must be a name of letters, digits, dots, dashes and underscores
listeners: [{listen: "0.0.0.0:9094"}]
