# listeners[0].listen: "0.0.0.0:9092": port already used by listener PLAINTEXT at "127.0.0.1:9092". Use another port. If that listener is the default one, you can instead disable it with kafka: '' in the configuration file (line 2)
listeners: [{name: OUTSIDE, listen: "0.0.0.0:9092"}]
