# limits.connections: -1: must be 0 (automatic) or more (line 2)
limits: {connections: -1}
