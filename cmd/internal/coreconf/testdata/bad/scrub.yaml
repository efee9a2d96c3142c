# scrub.bytesPerSecond: 0: must be -1 (no scrubbing) or at least 65536 (line 3)
scrub:
  bytesPerSecond: 0
