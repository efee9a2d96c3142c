# tokens.keys: must be a file, or a URL such as https://login.example.com/keys, without user and password
tokens: {keys: "https://me:hidden@example.com/keys"}
