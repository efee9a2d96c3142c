# login.principalRules: "RULE:a/b": a slash is missing: the rule must have the form RULE:pattern/replacement/ (line 2)
login: {principalRules: "RULE:a/b"}
