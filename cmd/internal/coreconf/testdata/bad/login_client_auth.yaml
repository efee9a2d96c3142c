# listeners[0].login.clientAuth: required: needs listeners[0].tls.ca, the CA that verifies client certificates (line 2)
listeners: [{name: A, listen: "127.0.0.1:1", login: {clientAuth: required}}]
