commands: {enabled: true, roaming: true}
