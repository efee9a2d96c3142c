# listeners[0].listen: "0.0.0.0:9092": port already used by listener PLAINTEXT at "127.0.0.1:9092": use another port. If the conflict is with the default listener, you can instead disable it: set kafka: '' in the configuration file
listeners: [{name: OUTSIDE, listen: "0.0.0.0:9092"}]
