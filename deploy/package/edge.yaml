# Configuration of the gateway (sluice-edge.service). Omitted settings have their defaults; see settings-gateway.md in the
# manual. After a change:
#   systemctl reload sluice-edge       applies routing, users and certificates; devices stay connected
#   systemctl restart sluice-edge      applies all other settings

dataDir: /var/lib/sluice-edge

# Listen addresses for devices. "0.0.0.0:1883" accepts devices on other machines, and requires users or allowAnonymous.
mqtt:
  listen: 127.0.0.1:1883
http:
  listen: 127.0.0.1:8080

# User names and password hashes of devices. `sluice-edge password` prints the hash of a password.
#users: /etc/sluice/users.yaml
#allowAnonymous: true

# Bootstrap servers of the cluster. Keep passwords in separate files that only the user sluice-edge can read.
uplink:
  core: ["127.0.0.1:9092"]

# Routes from MQTT topics to Kafka topics. The first match applies. Without routes, all messages go to the topic mqtt.
#routing:
#  - {filter: "city/+/temperature/#", topic: temperature}
#  - {filter: "#", topic: mqtt}
