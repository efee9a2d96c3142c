# tls.kafka.cert: must be set when key or ca is set
tls: {kafka: {ca: a.pem}}
