"""Fills a fresh three-node cluster with the data that version 0.6.2 added, and writes written.json.

Usage: build.py CHAOS_URL URL URL URL
"""
import hashlib, json, os, sys, time, urllib.request
sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from verify import request

chaos, alive = sys.argv[1], sys.argv[2:]
paths, kept, calls = [], {}, 0
JSON = {'Content-Type': 'application/json'}


def call(method, path, body=None, headers=JSON, expect=(200, 201, 204)):
    global calls
    calls += 1
    if not isinstance(body, (bytes, type(None))):
        body = json.dumps(body).encode()
    status, head, text = request(alive[calls % len(alive)], method, path, body, headers)
    assert status in expect, (method, path, status, text)
    return head, text


def remember(path):
    if path not in paths:
        paths.append(path)
    return path


def operate(kind, key, operation, **headers):
    path = remember('/types/%s/buckets/typed/datatypes/%s' % (kind, key))
    call('POST', path, operation, {**JSON, **{name.replace('_', '-'): value for name, value in headers.items()}})
    return path


def large(seed, size):
    line = ('%s %s\n' % (seed, hashlib.sha256(seed.encode()).hexdigest())).encode()
    return (line * (size // len(line) + 1))[:size]


def put(path, body, **headers):
    return call('PUT', remember(path), body, {'Content-Type': 'text/plain', **{name.replace('_', '-'): value for name, value in headers.items()}})[0]


# Data types.
for i in range(300):
    operate('counters', 'busy', i - 100, X_Cartwheel_Request_Id='%032x' % (i + 1))
operate('counters', 'once', 7, Idempotency_Key='fixture-increment')
operate('counters', 'huge', 2 ** 62)
operate('counters', 'gone', 1)
call('DELETE', '/types/counters/buckets/typed/keys/gone')
call('POST', remember('/buckets/old/counters/k'), b'5', {'Content-Type': 'text/plain'})
cart = operate('sets', 'cart', {'add_all': ['milk', 'tea', 'ключ']})
kept['set_context'] = json.loads(call('GET', cart)[1])['context']
operate('sets', 'cart', {'add': 'tea'})
operate('sets', 'wide', {'add_all': ['element %05d' % i for i in range(6000)]})
operate('sets', 'wide', {'remove': 'element 00007'})
operate('gsets', 'grown', {'add_all': ['a', 'b']})
operate('hlls', 'few', {'add_all': ['a', 'b', 'c']})
operate('hlls', 'many', {'add_all': ['visitor %d' % i for i in range(9000)]})
operate('maps', 'user', {'update': {'name_register': 'Anna', 'logins_counter': 3, 'admin_flag': 'enable', 'tags_set': {'add': 'new'},
                                    'home_map': {'update': {'city_register': 'Graz'}}, 'old_counter': 1}})
operate('maps', 'user', {'remove': ['old_counter']})

# Linearizable keys.
LOCKS = '/types/consistent/buckets/names/keys/'
for i in range(40):
    put(LOCKS + 'k%02d' % i, b'owner %d' % i, If_None_Match='*')
for i in range(5):
    put(LOCKS + 'rewritten', b'%d' % i)
put(LOCKS + 'large', large('register', 200000))
kept['deleted_version'] = int(put(LOCKS + 'deleted', b'x')['X-Cartwheel-Version'])
call('DELETE', LOCKS + 'deleted')

# Indexes and a change feed.
call('PUT', '/buckets/orders/props', {'props': {'changes': '365d', 'indexes': {'customer_bin': '/customer', 'total_num': '/total', 'year_int': '/year'}}})
for i in range(120):
    call('PUT', remember('/buckets/orders/keys/o%03d' % i), {'customer': 'c%d' % (i % 7), 'total': i * 1.5 - 20, 'year': 2000 + i % 20}, {**JSON, 'X-Riak-Index-tag_bin': 't%d' % (i % 3)})
call('DELETE', '/buckets/orders/keys/o003')
for query in ('customer_bin/c3', 'customer_bin/c0/c9?return_terms=true', 'total_num/-10/10.5?return_terms=true', 'year_int/2003/2005', 'tag_bin/t1'):
    remember('/buckets/orders/index/' + query)
time.sleep(3)
lines = [json.loads(line) for line in call('GET', '/buckets/orders/changes?since=all&follow=false')[1].splitlines()]
kept['cursor'] = [line['cursor'] for line in lines if 'cursor' in line][-1]
kept['continuation'] = json.loads(call('GET', '/buckets/orders/index/customer_bin/c3?max_results=5')[1])['continuation']
call('PUT', remember('/buckets/orders/keys/after-cursor'), {'customer': 'late'})

# Blob files, and a session.
call('PUT', '/buckets/pairs/props', {'props': {'n_val': 2}})
for size in (65535, 65536, 300000, 1 << 20):
    put('/buckets/files/keys/k%d' % size, large('size', size))
for i in range(2):
    put('/buckets/files/keys/siblings', large('sibling %d' % i, 100000))
put('/buckets/files/keys/deleted', large('deleted', 100000))
call('DELETE', '/buckets/files/keys/deleted')
kept['session'] = put('/buckets/files/keys/session', b'mine', X_Cartwheel_Session='new')['X-Cartwheel-Session']

# The third node is stopped, so that the others keep hints and it misses writes.
urllib.request.urlopen(urllib.request.Request(chaos + '/chaos/stop', b'{"node":"n3"}', JSON)).read()
alive = alive[:2]
time.sleep(5)
for i in range(8):
    put('/buckets/pairs/keys/hint%d' % i, large('hint %d' % i, 100000))
for i in range(10):
    operate('counters', 'busy', 1)
    put(LOCKS + 'missed%d' % i, b'missed')
    call('PUT', remember('/buckets/orders/keys/missed%d' % i), {'customer': 'c3', 'total': 1, 'year': 2004})
for path in ('/buckets/orders/props', '/types/consistent/props', '/types/hlls/props', '/buckets/orders/keys?keys=true', '/types/consistent/buckets/names/keys?keys=true'):
    remember(path)
json.dump({'paths': paths, 'kept': kept}, open('written.json', 'w'), indent=1)
