# data: must name a directory
data: ""
