# firstUser: needs either password or passwordFile (line 2)
firstUser: {name: admin}
