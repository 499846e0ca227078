"""Jobs of DPark, whose results are printed as JSON.

    dpark_jobs.py --master=MASTER TEXT_FILE
"""

import json
import operator
import os
import sys

from dpark import DparkContext

context = DparkContext()
context.init()
words = context.textFile(sys.argv[-1], numSplits=4).flatMap(lambda line: line.split())
counts = words.map(lambda word: (word, 1)).reduceByKey(operator.add, 3).collectAsMap()

squares = context.broadcast([number * number for number in range(1000)])
total = context.accumulator(0)
context.makeRDD(list(range(1000)), 4).foreach(lambda number: total.add(squares.value[number]))

# DPark puts results of up to 256 KiB into the status update itself.
blocks = [os.urandom(200_000) for _ in range(3)]
mirrored = context.makeRDD(blocks, 3).map(lambda block: block[::-1]).collect()
context.stop()
print(json.dumps({"counts": counts, "total": total.value, "intact": [block[::-1] for block in mirrored] == blocks}))
