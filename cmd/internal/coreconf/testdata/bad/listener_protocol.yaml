# listeners[0].name: "SASL_SSL": the name is a security protocol, but the listener's settings imply the protocol PLAINTEXT: set its tls and login sections to match the name, or rename it
listeners: [{name: SASL_SSL, listen: "0.0.0.0:9094"}]
