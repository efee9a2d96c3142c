# line 2: id: "one": must be a whole number
id: one
