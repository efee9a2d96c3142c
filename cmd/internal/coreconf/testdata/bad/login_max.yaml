# loginMax: 1s: must be 0 (unlimited) or at least 10s (line 2)
loginMax: 1s
