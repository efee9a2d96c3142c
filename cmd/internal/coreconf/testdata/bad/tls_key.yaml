# tls.kafka.key: must be set when cert is set
tls: {kafka: {cert: a.pem}}
