# login.protocol: SASL_SSL: needs tls.kafka.cert and tls.kafka.key (line 2)
login: {protocol: SASL_SSL}
