# listeners[0].listen: "0.0.0.0:9092": port already used by listener PLAINTEXT at "127.0.0.1:9092" (use another port; to disable the listener that the kafka setting defines, set kafka to an empty string)
listeners: [{name: OUTSIDE, listen: "0.0.0.0:9092"}]
