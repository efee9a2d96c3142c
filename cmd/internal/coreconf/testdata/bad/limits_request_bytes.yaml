# limits.requestBytes: 1000: must be at least 67108864, or 0 for the default of 512 MiB (line 2)
limits: {requestBytes: 1000}
