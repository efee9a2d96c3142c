# scrub.bytesPerSecond: 0: must be -1 (no scrubbing) or at least 65536
scrub:
  bytesPerSecond: 0
