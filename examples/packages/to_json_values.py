#!/usr/bin/env python3
"""Converts the records of to_ndjson.py to records whose values are JSON, so that their fields can be indexed."""

import json
import re
import sys

from to_ndjson import field

for line in sys.stdin.buffer:
    record = json.loads(line)
    stanza = record['value']
    # "libc6 (>= 2.36), mawk | gawk" names three packages.
    value = {'section': field(stanza, 'Section'), 'depends': re.findall(r'(?:^|[,|])\s*([^\s,|:(]+)', field(stanza, 'Depends'))}
    if field(stanza, 'Installed-Size').isdigit():
        value['kib'] = int(field(stanza, 'Installed-Size'))
    print(json.dumps({'key': record['key'], 'value': json.dumps(value), 'content_type': 'application/json'}))
