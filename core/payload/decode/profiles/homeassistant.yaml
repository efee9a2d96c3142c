# Home Assistant's discovery messages describe devices. The readings arrive on other topics.
mappings:
  - name: homeassistant-discovery
    match: {filter: ["homeassistant/+/+/config", "homeassistant/+/+/+/config"]}
    ignore: true
