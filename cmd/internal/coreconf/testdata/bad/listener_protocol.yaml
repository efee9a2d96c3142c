# listeners[0].name: "SASL_SSL": the listener is named after one security protocol, but its settings select another, PLAINTEXT: change its tls and login sections to match the name, or rename it
listeners: [{name: SASL_SSL, listen: "0.0.0.0:9094"}]
