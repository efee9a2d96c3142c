# tls.nodeOptional: needs tls.node (line 2)
tls: {nodeOptional: true}
