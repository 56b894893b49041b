"""Writes data/, both backups and expected.json beside make/, with version 0.7.0.

Usage, from the project's root: build.py BINARY PLAIN_BINARY PORT
"""
import atexit, hashlib, json, os, signal, subprocess, sys, time, urllib.request
MAKE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(MAKE)
sys.path[:0] = [TOP, 'clients/python/src']
import cartwheel
from verify import request

binary, plain_binary, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
chaos = 'http://127.0.0.1:%d' % (port + 9)
alive = nodes = ['http://127.0.0.1:%d' % (port + 10 * i) for i in range(3)]
dev = None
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


def command(*args, **options):
    return subprocess.run([binary, *args, '--endpoint', alive[0]], **{'check': True, **options})


def stop():
    if dev and dev.poll() is None:
        dev.send_signal(signal.SIGINT)
        dev.wait()


def restart(program, *args, data='data'):
    """A clean stop flushes the logs, so that the fixture also has table files with the guards' anchor."""
    global dev
    stop()
    dev = subprocess.Popen([program, 'dev', '--port', str(port), '--data', os.path.join(TOP, data), *args], stdout=subprocess.DEVNULL)
    while command('status', '--check', check=False, capture_output=True).returncode:
        assert dev.poll() is None
        time.sleep(1)


def inject(fault, node):
    urllib.request.urlopen(urllib.request.Request(chaos + '/chaos/' + fault, json.dumps({'node': node}).encode(), JSON)).read()


atexit.register(stop)
restart(binary, '--zones', '3', '--nodes', '3', '--n', '3')

# Built-in names: nobody creates counters, sets, maps or consistent. hlls stays unused, and gsets gets another meaning.
call('PUT', remember('/types/gsets/props'), {'props': {}})
put('/types/gsets/buckets/own/keys/plain', b'not a set')
call('PUT', remember('/types/grown/props'), {'props': {'datatype': 'gset'}})
call('PUT', remember('/types/sketches/props'), {'props': {'datatype': 'hll', 'hll_precision': 12}})
call('PUT', remember('/types/maps/buckets/early/props'), {'props': {'changes': '365d'}})
command('index', 'add', 'accounts', 'mail_bin', '/mail', '--type', 'consistent')
call('PUT', remember('/types/consistent/buckets/accounts/keys/anna'), {'mail': 'anna@example.com'})
remember('/types/consistent/buckets/accounts/index/mail_bin/a/b')
remember('/types/hlls/buckets/first/keys?keys=true')
for i in range(10):
    put('/buckets/layers/keys/k%d' % i, b'in the oldest table')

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
operate('grown', 'grown', {'add_all': ['a', 'b']})
operate('sketches', 'few', {'add_all': ['a', 'b', 'c']})
operate('sketches', 'many', {'add_all': ['visitor %d' % i for i in range(9000)]})
operate('maps', 'user', {'update': {'name_register': 'Anna', 'logins_counter': 3, 'admin_flag': 'enable', 'tags_set': {'add': 'new'},
                                    'home_map': {'update': {'city_register': 'Graz'}}, 'old_counter': 1}})
operate('maps', 'user', {'remove': ['old_counter']})

restart(plain_binary)
for i in range(3):
    call('DELETE', '/buckets/layers/keys/k%d' % i)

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
for query in ('customer_bin/c3', 'customer_bin/c0/c9?return_terms=true', 'total_num/-10/10.5?return_terms=true', 'year_int/2003/2005', 'tag_bin/t1',
              'year_int/2004?partial=true', 'customer_bin/c1?values=true&inline_json=true'):
    remember('/buckets/orders/index/' + query)
time.sleep(3)
lines = [json.loads(line) for line in call('GET', '/buckets/orders/changes?since=all&follow=false')[1].splitlines()]
kept['cursor'] = [line['cursor'] for line in lines if 'cursor' in line][-1]
kept['continuation'] = json.loads(call('GET', '/buckets/orders/index/customer_bin/c3?max_results=5')[1])['continuation']
call('PUT', remember('/buckets/orders/keys/after-cursor'), {'customer': 'late'})

remember('/buckets/orders/index?count_terms=true')

restart(binary, '--chaos')
for i in range(3, 6):
    call('DELETE', '/buckets/layers/keys/k%d' % i)

# Quorums with zones, expiry times, and files that "load" converts.
for bucket in ('local', 'each'):
    call('PUT', remember('/buckets/%s/props' % bucket), {'props': {'r': bucket + '_quorum', 'w': bucket + '_quorum'}})
    put('/buckets/%s/keys/k' % bucket, bucket.encode())
call('PUT', remember('/buckets/merged/props'), {'props': {'resolve': 'union'}})
put('/buckets/merged/keys/k', b'[1]', Content_Type='application/json', X_Cartwheel_Expires='2099-01-01T00:00:00Z')
put('/buckets/merged/keys/k', b'[2]', Content_Type='application/json')
call('PUT', remember('/types/consistent/buckets/leases/props'), {'props': {'ttl': 1}})
put('/types/consistent/buckets/leases/keys/long', b'outlives the ttl', If_None_Match='*', X_Cartwheel_Expires='2099-01-01T00:00:00Z')
command('load', 'towns', '-', '--key', 'id', '--columns', '--numbers', 'height', input=b'id,height\nlow,-2.5\nhigh,1200\nunknown,NA\n')
command('index', 'add', 'towns', 'height_num', '/height')
for path in ('keys/low', 'keys/high', 'keys/unknown', 'index/height_num/-10/2000?return_terms=true'):
    remember('/buckets/towns/' + path)

# Values of the Python and JavaScript clients.
db = cartwheel.Client(nodes)
values = db.bucket('python')
for key, value in {'text': 'grüß', 'bytes': b'\0\xff', 'json': {'big': 2 ** 62, 'list': [1.5, None]}, 'a+b /ü': 'odd key'}.items():
    values.put(key, value)
values.batch().put('batch', [1]).execute()
db.counter('python', 'once').increment(7, request_id='c' * 32)
db.set('python', 'k').add('a', 'ü')
db.map('python', 'k').update({'n_counter': 2, 'on_flag': True, 'name_register': 'Anna', 'tags_set': ['x']})
db.bucket('python', type='consistent').put('k', {'owner': 1}, if_absent=True)
db.lock('python', 'lock').release()
subprocess.run(['node', os.path.join(MAKE, 'write.mjs'), *nodes], check=True)
for client in ('python', 'js'):
    for key in ('text', 'bytes', 'json', 'a%2Bb%20%2F%C3%BC', 'batch'):
        remember('/buckets/%s/keys/%s' % (client, key))
    for path in ('counters/buckets/%s/datatypes/once', 'sets/buckets/%s/datatypes/k', 'maps/buckets/%s/datatypes/k',
                 'consistent/buckets/%s/keys/k', 'consistent/buckets/%s/keys/lock'):
        remember('/types/' + path % client)

# Blob files, and a session.
call('PUT', '/buckets/pairs/props', {'props': {'n_val': 2}})
for size in (65535, 65536, 300000, 1 << 20):
    put('/buckets/files/keys/k%d' % size, large('size', size))
for i in range(2):
    put('/buckets/files/keys/siblings', large('sibling %d' % i, 100000))
kept['context'] = call('GET', '/buckets/files/keys/siblings?r=all', expect=(300,))[0]['X-Riak-Vclock']
put('/buckets/files/keys/deleted', large('deleted', 100000))
call('DELETE', '/buckets/files/keys/deleted')
kept['session'] = put('/buckets/files/keys/session', b'mine', X_Cartwheel_Session='new')['X-Cartwheel-Session']

# The third node is killed, so that the others keep hints and it misses writes.
inject('kill', 'n3')
alive = alive[:2]
time.sleep(5)
for i in range(8):
    put('/buckets/pairs/keys/hint%d' % i, large('hint %d' % i, 100000))
for i in range(10):
    operate('counters', 'busy', 1)
    put('/buckets/local/keys/missed%d' % i, b'missed')
    put(LOCKS + 'missed%d' % i, b'missed')
    call('PUT', remember('/buckets/orders/keys/missed%d' % i), {'customer': 'c3', 'total': 1, 'year': 2004})
for path in ('/buckets/orders/props', '/types/consistent/props', '/types/counters/props', '/types/sets/props', '/buckets/orders/keys?keys=true', '/types/consistent/buckets/names/keys?keys=true'):
    remember(path)
json.dump({'paths': paths, 'kept': kept}, open(os.path.join(MAKE, 'written.json'), 'w'), indent=1)
inject('kill', 'n1')
inject('kill', 'n2')
stop()

# The expected results and the backups come from a copy.
subprocess.run(['cp', '-a', '--sparse=always', 'data', 'copy'], cwd=TOP, check=True)
restart(binary, data='copy')
subprocess.run([sys.executable, os.path.join(TOP, 'verify.py'), '--record', *nodes], check=True)
command('backup', 'backup', cwd=TOP)
command('backup', '-', stdout=open(os.path.join(TOP, 'backup.cwb'), 'wb'))
stop()
subprocess.run(['rm', '-r', 'copy'], cwd=TOP, check=True)
