# login.principalRules: "RULE:a/b": a slash must end the pattern and the replacement
login: {principalRules: "RULE:a/b"}
