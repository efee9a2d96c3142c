# listeners[0].name: "SASL_SSL": the listener would speak PLAINTEXT: set its tls and login in the configuration file, or give it another name
listeners: [{name: SASL_SSL, listen: "0.0.0.0:9094"}]
