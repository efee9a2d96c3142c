# Adds a login to the dashboard of compose.yaml, whose user admin may edit. docs/start/containers.md has the steps.
services:
  page:
    command: [bridge, --config=/etc/sluice/bridge.yaml, "--core=core:9092", "--registry=http://core:8081", "--page=:8090", --readings-topic=sluice.readings, "--data=/var/lib/sluice"]
    configs: [{source: page, target: /etc/sluice/bridge.yaml}, {source: users, target: /etc/sluice/users.yaml}]

configs:
  page:
    content: |
      dashboard:
        login: {users: /etc/sluice/users.yaml, administrators: [admin]}
  users:
    content: |
      users: [{name: admin, password: "${ADMIN_HASH:?set it to the output of sluice edge password}"}]
