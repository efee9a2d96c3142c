# scrub.interval: 0s: must be at least 1s (line 3)
scrub:
  interval: 0s
