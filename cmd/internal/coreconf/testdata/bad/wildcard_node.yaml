# node: ":0": the port must not be 0, because it is advertised to other nodes (line 2)
node: ":0"
