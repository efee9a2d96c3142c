# tls.node.ca: must be set, because nodes authenticate each other
tls: {node: {cert: a.pem, key: k.pem}}
