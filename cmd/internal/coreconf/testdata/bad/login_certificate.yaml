# login.protocol: SASL_SSL: needs tls.kafka.cert and tls.kafka.key
login: {protocol: SASL_SSL}
