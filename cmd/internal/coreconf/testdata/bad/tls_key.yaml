# tls.kafka.key: must be set when cert is
tls: {kafka: {cert: a.pem}}
