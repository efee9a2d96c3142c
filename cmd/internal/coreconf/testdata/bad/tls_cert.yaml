# tls.kafka.cert: must be set when key or ca is
tls: {kafka: {ca: a.pem}}
