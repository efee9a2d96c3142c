# has more than one YAML document
id: 1
---
id: 2
