# Telegraf with data_format = "json". As for Influx lines, the host is the device and other tags are in the measure.
mappings:
  - &metric
    name: telegraf
    match: {has: [fields, name, tags, timestamp]}
    jq: '(.metrics // [.])[] | {timestamp, host: .tags.host, ([.name, (.tags | del(.host))[]] | join(".")): .fields}'

  - {<<: *metric, name: telegraf-batch, match: {has: [metrics.0.fields, metrics.0.name, metrics.0.tags]}}
