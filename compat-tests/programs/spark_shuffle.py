"""Reads one shuffle twice, the second time once FILE exists, and says how many numbers were mapped so far: spark_shuffle.py FILE"""
import operator
import os
import sys
import time

from pyspark import SparkContext

spark = SparkContext(appName="shuffle")
mapped = spark.accumulator(0)


def by_parity(number: int) -> tuple:
    mapped.add(1)
    return number % 2, number


sums = spark.parallelize(range(1, 1001), 4).map(by_parity).reduceByKey(operator.add)
print(sorted(sums.collect()), mapped.value, flush=True)
while not os.path.exists(sys.argv[1]):
    time.sleep(0.1)
print(sorted(sums.collect()), mapped.value)
spark.stop()
