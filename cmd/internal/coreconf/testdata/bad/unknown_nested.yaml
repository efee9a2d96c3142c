# line 3: unknown field "level2" (known: format, level)
log:
  level2: info
