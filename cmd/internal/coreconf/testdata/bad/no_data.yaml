# data: must name a directory (line 2)
data: ""
