# listeners[0].name: "SASL_SSL": the name is that of a security protocol, but the listener uses PLAINTEXT: rename the listener, or change its tls and login sections to match the name
listeners: [{name: SASL_SSL, listen: "0.0.0.0:9094"}]
