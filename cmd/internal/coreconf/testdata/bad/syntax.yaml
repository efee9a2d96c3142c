# line 2: mapping values are not allowed in this context: check the indentation, and quote values that contain ${…}, #, *, %, @ or a colon followed by a space
id: 1: 2
