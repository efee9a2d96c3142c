# id: -1: must be 0 or more
id: -1
