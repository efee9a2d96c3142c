routing: [{filter: "#", topic: mqtt, publish: [{target: site}]}]
mqttTargets: [{name: site, broker: "tcp://site.example", user: north, passwordFile: site.password}]
uplink:
  proxy: {url: "http://proxy.example:3128", user: north, passwordFile: proxy.password}
