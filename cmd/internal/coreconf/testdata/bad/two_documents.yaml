# line 3: the file has more than one YAML document: remove the line with ---, and merge the settings
id: 1
---
id: 2
