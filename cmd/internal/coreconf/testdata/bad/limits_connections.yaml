# limits.connections: -1: must be 0 (automatic) or more
limits: {connections: -1}
