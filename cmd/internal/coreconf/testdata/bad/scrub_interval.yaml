# scrub.interval: 0s: must be at least 1s
scrub:
  interval: 0s
