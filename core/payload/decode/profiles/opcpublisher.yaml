# Microsoft's OPC Publisher in samples mode, with one sample per message. The node's id names the measure unless the
# sample has a display name.
mappings:
  - name: opcpublisher
    match: {has: [NodeId, EndpointUrl, Value.Value]}
    jq: '.DisplayName //= .NodeId'
