# tls.nodeOptional: needs tls.node
tls: {nodeOptional: true}
