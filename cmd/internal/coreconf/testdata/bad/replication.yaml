# topics.replicationFactor: 99: must be from 0 (automatic) to 9
topics: {replicationFactor: 99}
