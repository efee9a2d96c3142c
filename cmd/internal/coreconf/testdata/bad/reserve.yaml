# reserveBytes: -1: must be 0 (automatic) or at least 1048576 (line 2)
reserveBytes: -1
