# limits.unsentBytes: 1000: must be from 16384 to 67108864, or 0 for the default of 256 KiB (line 2)
limits: {unsentBytes: 1000}
