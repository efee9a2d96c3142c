# topics.replicationFactor: 99: must be from 0 (automatic) to 9 (line 2)
topics: {replicationFactor: 99}
