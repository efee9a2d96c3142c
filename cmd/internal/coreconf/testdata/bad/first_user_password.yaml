# firstUser: needs either password or passwordFile
firstUser: {name: admin}
