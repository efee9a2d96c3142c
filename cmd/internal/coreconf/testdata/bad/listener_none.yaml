# kafka: must be an address, host:port, unless the listeners setting defines a listener
kafka: ""
