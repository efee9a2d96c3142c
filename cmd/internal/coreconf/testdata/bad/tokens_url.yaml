# tokens.keys: must be a file, or a URL such as https://login.example.com/keys; the URL must not contain a user name or password (line 2)
tokens: {keys: "https://me:hidden@example.com/keys"}
