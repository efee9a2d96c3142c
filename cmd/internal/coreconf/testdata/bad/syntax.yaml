# line 2: mapping values are not allowed in this context
id: 1: 2
