"""Fills a fresh three-node cluster and writes expected.json. Usage: build.py CHAOS_URL URL URL URL"""
import sys, json, time, hashlib, urllib.parse, urllib.request, http.client, base64
chaos, bases = sys.argv[1], sys.argv[2:]
def req(base, method, path, body=None, headers=()):
    u = urllib.parse.urlsplit(base); c = http.client.HTTPConnection(u.hostname, u.port, timeout=60)
    c.putrequest(method, path, skip_accept_encoding=True)
    for k, v in headers: c.putheader(k, v)
    if body is not None: c.putheader('Content-Length', str(len(body)))
    c.endheaders(body); r = c.getresponse(); b = r.read(); c.close()
    return r.status, r.headers, b
def q(x): return urllib.parse.quote(x if isinstance(x, bytes) else x.encode(), safe='')
def path(type_, bucket, key=None):
    p = '' if type_ == 'default' else '/types/' + q(type_)
    return p + '/buckets/' + q(bucket) + ('' if key is None else '/keys/' + q(key))
n = 0
written, bkts = [], []
def note(t, b, k):
    o = [t, q(b), q(k)]
    if o not in written: written.append(o)
    if o[:2] not in bkts: bkts.append(o[:2])
def put(type_, bucket, key, value, ct='text/plain', ctx=None, hs=(), ok=204, query='?w=all'):
    global n; n += 1; note(type_, bucket, key)
    h = [('Content-Type', ct)] + list(hs) + ([('X-Riak-Vclock', ctx)] if ctx else [])
    s, hh, b = req(bases[n % len(alive)] if len(alive) == 3 else alive[n % 2], 'PUT', path(type_, bucket, key) + query, value, h)
    assert s == ok, (type_, bucket, key, s, b)
def get(type_, bucket, key, query='?r=all'):
    return req(alive[0], 'GET', path(type_, bucket, key) + query, None, [('Accept', 'multipart/mixed, */*;q=0.9')])
def delete(type_, bucket, key, ctx=None, query='?w=all'):
    s, h, b = req(alive[-1], 'DELETE', path(type_, bucket, key) + query, None, [('X-Riak-Vclock', ctx)] if ctx else [])
    assert s == 204, (bucket, key, s, b)
def text(seed, size):
    """size bytes that compress well and differ by seed"""
    line = ('%s %s\n' % (seed, hashlib.sha256(seed.encode()).hexdigest())).encode()
    return (line * (size // len(line) + 1))[:size]
alive = list(bases)
def props(p, body, method='PUT'):
    s, h, b = req(bases[0], method, p + '/props', json.dumps({'props': body}).encode() if body is not None else None, [('Content-Type', 'application/json')])
    assert s == 204, (p, body, s, b)
J, D = 'application/json', 'default'
# properties and types
props('/types/pairs', {'n_val': 2, 'resolve': 'union', 'note': 'kept'})
props('/types/single', {'allow_mult': False})
props('/types/' + q('späte Öfen'), {'pw': 1, 'r': 'all'})
props(path(D, 'lww'), {'last_write_wins': True}); props(path(D, 'one'), {'allow_mult': False, 'r': 1, 'w': 3, 'dw': 2})
props(path(D, 'strict'), {'require_context': True, 'read_repair': 'before', 'sloppy_quorum': False, 'notfound_ok': False, 'basic_quorum': True})
props(path(D, 'two'), {'n_val': 2}); props(path(D, 'solo'), {'n_val': 1})
props(path(D, 'unknown'), {'colour': {'deep': [1, 2.5, None, 'é']}, 'search_index': 'x', 'node_confirms': 2})
for r in ('lww', 'union', 'max', 'json_merge'): props(path(D, 'r-' + r), {'resolve': r})
props(path(D, 'reset'), {'pw': 2}); props(path(D, 'reset'), None, 'DELETE')
props(path('pairs', 'own'), {'resolve': 'siblings', 'pr': 1})
# values of many sizes
for size in (0, 1, 100, 4096, 65536, 70000, 300000, 1 << 20): put(D, 'sizes', 'k%d' % size, text('size', size))
put(D, 'sizes', 'bytes', bytes(range(256)), 'application/octet-stream')
for i in range(200): put(D, 'many', 'key%03d' % i, b'value %d' % i, query='')
# names
for k in (b'a/b c+d%', b'.', b'..', b'\x00\xff\xfe', 'ключ ☃'.encode(), b'k' * 4000): put(D, 'names', k, b'named')
put(D, b'\xfe/odd', 'k', b'in an odd bucket')
put('späte Öfen', 'b', 'k', b'typed')
# metadata
put(D, 'meta', 'all', b'<a/>', 'text/xml; charset=iso-8859-1', hs=[('X-Riak-Meta-Colour', 'blue'), ('X-Riak-Meta-Empty', ''), ('X-Riak-Index-age_int', '42'),
    ('X-Riak-Index-name_bin', 'anna, bert'), ('Link', '</buckets/carts/keys/anna>; riaktag="friend"'), ('X-Riak-Meta-Long', 'x' * 5000)])
put(D, 'meta', 'encoded', __import__('gzip').compress(b'hello', mtime=0), 'text/plain', hs=[('Content-Encoding', 'gzip')])
put(D, 'meta', 'idem', b'first', hs=[('Idempotency-Key', 'fixture-1')]); put(D, 'meta', 'reqid', b'first', hs=[('X-Cartwheel-Request-Id', '0123456789abcdef' * 2)])
# overwritten ten times; written with contexts
for i in range(10): put(D, 'over', 'k', b'version %d' % i, ctx=get(D, 'over', 'k')[1]['X-Riak-Vclock'] if i else None)
# siblings
for i in range(2): put(D, 'sib', 'two', b'%d' % i)
for i in range(60): put(D, 'sib', 'sixty', b'%d' % i, query='')
for i in range(5): put(D, 'sib', 'big', text('sibling %d' % i, 400000))
for i in range(3): put(D, 'sib', 'merged', b'%d' % i)
put(D, 'sib', 'merged', b'merged', ctx=get(D, 'sib', 'merged')[1]['X-Riak-Vclock'])
put(D, 'sib', 'stale', b'old'); old = get(D, 'sib', 'stale')[1]['X-Riak-Vclock']
put(D, 'sib', 'stale', b'new', ctx=old); put(D, 'sib', 'stale', b'written with an old context', ctx=old)
put(D, 'sib', 'stale3', b'a'); old3 = get(D, 'sib', 'stale3')[1]['X-Riak-Vclock']; put(D, 'sib', 'stale3', b'b')
# resolved values
for i in range(2):
    put(D, 'r-union', 'k', json.dumps(['x', i]).encode(), J); put(D, 'r-max', 'k', b'%d' % (i * 10), J)
    put(D, 'r-json_merge', 'k', json.dumps({'a': i, 'b%d' % i: 1}).encode(), J); put(D, 'r-lww', 'k', b'%d' % i); put('pairs', 'b', 'set', json.dumps([i]).encode(), J)
    put(D, 'lww', 'k', b'%d' % i); put(D, 'one', 'k', b'%d' % i); put('single', 'b', 'k', b'%d' % i)
put(D, 'solo', 'k', b'alone', query=''); put(D, 'strict', 'k', b's')
# tombstones
for k in ('gone', 'back', 'beside'): put(D, 'dead', k, b'1')
ctx = get(D, 'dead', 'beside')[1]['X-Riak-Vclock']
for k in ('gone', 'back'): delete(D, 'dead', k)
put(D, 'dead', 'back', b'again'); put(D, 'dead', 'beside', b'2'); delete(D, 'dead', 'beside', ctx)
put(D, 'lww', 'gone', b'1'); delete(D, 'lww', 'gone')
put(D, 'two', 'gone-while-away', b'1'); put(D, 'many', 'gone-while-away', b'1')
# one node is away: hints for it (n_val=2, the third stands in), and writes it missed (n_val=3)
urllib.request.urlopen(urllib.request.Request(chaos + '/chaos/stop', b'{"node":"n3"}', {'Content-Type': 'application/json'})).read()
alive = bases[:2]; time.sleep(1)
for i in range(60): put(D, 'two', 'hint%02d' % i, b'hinted %d' % i, query='')
put(D, 'two', 'big-hint', text('hint', 300000), query='')
for i in range(30): put(D, 'many', 'missed%02d' % i, b'missed %d' % i, query='')
for i in range(2): put(D, 'two', 'sib-while-away', b'%d' % i, query='')
delete(D, 'two', 'gone-while-away', query=''); delete(D, 'many', 'gone-while-away', query='')
props(path(D, 'later'), {'pw': 2}); props('/types/later', {'r': 1})
time.sleep(2)
repair = [json.loads(req(b, 'GET', '/cluster')[2])['repair'] for b in alive]
print('hints', [r['hints_pending'] for r in repair], 'dirty', [len(r.get('dirty') or []) for r in repair])
for b in ('unknown', 'reset', 'later'): bkts.append([D, b])
bkts.append(['pairs', 'own'])
types = json.loads(req(alive[0], 'GET', '/types')[2])['types']
written += [[D, 'many', 'never'], [D, 'nothing', 'never']]
json.dump({'contexts': {'old': old, 'old3': old3}, 'types': types, 'buckets': bkts, 'objects': written}, open('written.json', 'w'), indent=1)
