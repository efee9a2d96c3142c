# loginMax: 1s: must be 0 (unlimited) or at least 10s
loginMax: 1s
