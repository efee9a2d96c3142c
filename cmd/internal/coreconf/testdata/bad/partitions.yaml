# topics.partitions: 0: must be from 1 to 10000
topics: {partitions: 0}
