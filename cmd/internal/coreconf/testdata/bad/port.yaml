# http: "127.0.0.1:99999": the port must be a number up to 65535 (line 2)
http: 127.0.0.1:99999
