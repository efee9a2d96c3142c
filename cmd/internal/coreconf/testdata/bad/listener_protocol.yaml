# listeners[0].name: "SASL_SSL": the name implies a different security protocol than the listener uses (PLAINTEXT): rename the listener, or change its tls and login sections to match the name (line 2)
listeners: [{name: SASL_SSL, listen: "0.0.0.0:9094"}]
