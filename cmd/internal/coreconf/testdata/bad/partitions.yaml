# topics.partitions: 0: must be from 1 to 10000 (line 2)
topics: {partitions: 0}
