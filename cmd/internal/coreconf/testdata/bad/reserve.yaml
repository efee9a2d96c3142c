# reserveBytes: -1: must be 0 (automatic) or at least 1048576
reserveBytes: -1
