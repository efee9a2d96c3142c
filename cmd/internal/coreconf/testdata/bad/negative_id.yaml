# id: -1: must be 0 or more (line 2)
id: -1
