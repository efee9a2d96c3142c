rules:
  - {name: warm, topic: city, select: tag.use=freezer, by: device, above: -15}
notify:
  - {name: duty, secretFile: pagerduty.key, pagerduty: {url: "https://pager.example/v2/enqueue"}}
