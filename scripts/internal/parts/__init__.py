"""The long runs: `scripts/test --gate` and `scripts/test --long`.

plan      reads the parts                   changes    which parts a changed file can affect
running   runs one part                     sources    what a suite imports, and the pages it reads
results   records and summarizes outcomes   history    each part's last passing commit
rotation  which other parts are due         cases      the cases that nothing runs
gate      what repeats after a change to Markdown
"""
