"""Writes data/, expected.json and, for crashed.tar.xz, both backups beside make/, with version 0.8.0.

Usage, from the project's root: build.py crashed|stopped BINARY PLAIN_BINARY PORT
For "crashed", PYTHONPATH must lead to Django, and NODE_PATH to express and express-session.
"""
import atexit, hashlib, json, os, re, shutil, signal, subprocess, sys, time, urllib.request
MAKE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(MAKE)
sys.dont_write_bytecode = True
sys.path[:0] = [TOP, 'clients/python/src']
from verify import CONTEXT, JSON, TEXT, request

kind, binary, plain_binary, port = *sys.argv[1:4], int(sys.argv[4])
url = lambda i: 'http://127.0.0.1:%d' % (port + 10 * i)
alive = nodes = [url(i) for i in range(3)]
dev = None
paths, kept, calls = [], {}, 0
NAMES = '/types/consistent/buckets/names/keys/'
FAR = '2099-01-01T00:00:00Z'


def call(method, path, body=None, headers=JSON, expect=(200, 201, 204), node=None):
    """Every request goes to /v1."""
    global calls
    calls += 1
    if not isinstance(body, (bytes, type(None))):
        body = json.dumps(body).encode()
    status, head, text = request(node or alive[calls % len(alive)], method, '/v1' + path, body, headers)
    assert status in expect, (method, path, status, text)
    return head, text


def remember(path):
    if path.partition('?w=')[0] not in paths:
        paths.append(path.partition('?w=')[0])
    return path


def named(headers):
    return {re.sub('_(?!bin|int)', '-', name): value for name, value in headers.items()}


def put(path, body, node=None, **headers):
    return call('PUT', remember(path), body, {**(TEXT if isinstance(body, bytes) else JSON), **named(headers)}, node=node)[0]


def operate(kind, key, operation, **headers):
    call('POST', remember('/types/%s/buckets/typed/datatypes/%s' % (kind, key)), operation, {**JSON, **named(headers)})


def large(seed, size):
    line = ('%s %s\n' % (seed, hashlib.sha256(seed.encode()).hexdigest())).encode()
    return (line * (size // len(line) + 1))[:size]


def command(*args, node=None, **options):
    return subprocess.run([binary, *args, '--endpoint', node or alive[0]], **{'check': True, **options})


def until(condition):
    for _ in range(300):
        if condition():
            return
        assert dev.poll() is None
        time.sleep(1)
    raise TimeoutError


def healthy():
    until(lambda: command('status', '--check', check=False, capture_output=True).returncode == 0)


def stop():
    if dev and dev.poll() is None:
        dev.send_signal(signal.SIGINT)
        dev.wait()


def restart(program, *args, data='data'):
    global dev
    stop()
    dev = subprocess.Popen([program, 'dev', '--port', str(port), '--data', os.path.join(TOP, data), *args], stdout=subprocess.DEVNULL)
    healthy()


def inject(fault, **fields):
    urllib.request.urlopen(urllib.request.Request('http://127.0.0.1:%d/chaos/%s' % (port + 9, fault), json.dumps(fields).encode(), JSON)).read()


def isolate(name, others):
    for other in others:
        inject('cut', **{'from': name, 'to': other})


def cursor(bucket):
    time.sleep(3)
    lines = [json.loads(line) for line in call('GET', '/buckets/%s/changes?since=all&follow=false' % bucket)[1].splitlines()]
    return [line['cursor'] for line in lines if 'cursor' in line][-1]


def write_web_sessions():
    """The real frameworks write the sessions. Each store uses the SHA-256 hash of the session id as the key."""
    import cartwheel, django.conf
    django.conf.settings.configure(SECRET_KEY='fixture', SESSION_COOKIE_AGE=70 * 365 * 86400, CARTWHEEL_CLIENT=cartwheel.Client(alive))
    from cartwheel.django import SessionStore
    ids = {'django': {}, 'express': json.loads(subprocess.check_output(['node', os.path.join(MAKE, 'express.cjs'), *alive]))}
    for name in ('anna', 'rotated', 'logged-out'):
        session = SessionStore()
        session.update({'user': name, 'cart': {'milk': 2}, 'greeting': 'grüß'})
        session.save()
        ids['django'][name] = session.session_key
        if name == 'rotated':       # The old key keeps a marker for a minute, which has expired when the results are recorded.
            session.cycle_key()
            ids['django']['successor'] = session.session_key
        if name == 'logged-out':
            session.flush()
    for store, sessions in ids.items():
        remember('/types/consistent/buckets/%s-sessions/keys' % store)
        for session_id in sessions.values():
            remember('/types/consistent/buckets/%s-sessions/keys/%s' % (store, hashlib.sha256(session_id.encode()).hexdigest()))
    kept['web_sessions'] = ids


def write_with_clients():
    import asyncio, cartwheel.asyncio

    async def write():
        async with cartwheel.asyncio.Client(alive) as db:
            for key, value in {'text': 'grüß', 'bytes': b'\0\xff', 'json': {'big': 2 ** 62, 'list': [1.5, None]}}.items():
                await db.bucket('asyncio').put(key, value)
                remember('/buckets/asyncio/keys/' + key)
                remember('/buckets/commonjs/keys/' + key)
    asyncio.run(write())
    subprocess.run(['node', os.path.join(MAKE, 'write.cjs'), *alive], check=True)


def build_crashed():
    global alive
    # Four nodes start with N=2. The bucket "follows" names that N, and so follows the change.
    restart(binary, '--nodes', '4', '--n', '2', '--chaos')
    call('PUT', remember('/buckets/follows/props'), {'n': 2})
    for i in range(12):
        put('/buckets/follows/keys/before%02d' % i, b'written with N=2')
        put(NAMES + 'before%02d' % i, b'owner %d' % i, If_None_Match='*')
    operate('counters', 'once', 7, Idempotency_Key='fixture-increment')
    operate('sets', 'cart', {'add_all': ['milk', 'tea', 'ключ']})
    write_web_sessions()
    written_at = time.time()
    command('cluster', 'commit', '--n', '3', '--yes')
    healthy()

    # A mistaken removal: n4 is cut off and removes the others, which record that in removed.json, and remove n4 in turn.
    isolate('n4', ['n1', 'n2', 'n3'])
    until(lambda: command('cluster', 'remove', 'n1', 'n2', 'n3', '--force', '--yes', node=url(3), check=False, capture_output=True).returncode == 0)
    inject('heal')
    until(lambda: all(os.path.exists(os.path.join(TOP, 'data', name, 'removed.json')) for name in ('n1', 'n2', 'n3')))
    inject('kill', node='n4')
    until(lambda: command('cluster', 'remove', 'n4', '--force', '--yes', check=False, capture_output=True).returncode == 0)
    time.sleep(5)
    healthy()
    stop()
    shutil.rmtree(os.path.join(TOP, 'data', 'n4'))

    # Values of /v1. A plain "go build" writes them, and its clean stop saves the reaper's candidates.
    restart(plain_binary)
    for i in range(5):
        put('/buckets/values/keys/overwritten', b'%d' % i)
    put('/buckets/values/keys/json?w=all', {'name': 'Anna', 'big': 2 ** 62, 'list': [1.5, None]})
    kept['etag'] = call('GET', '/buckets/values/keys/json')[0]['ETag']
    call('PUT', remember('/buckets/values/keys/untyped'), b'\0\xff', {})
    call('PUT', '/buckets/values/keys/a+b%20%2F%C3%BC', b'odd key', TEXT)
    remember('/buckets/values/keys/a%2Bb%20%2F%C3%BC')
    put('/buckets/values/keys/described', b'text', X_Cartwheel_Meta_Colour='red', X_Cartwheel_Index_tag_bin='a, b', X_Cartwheel_Index_size_int='7')
    put('/buckets/values/keys/expires', b'in 2099', X_Cartwheel_Expires=FAR)
    call('PUT', remember('/buckets/values/keys/ttl') + '?ttl=25000d', b'in 68 years', TEXT)
    call('PUT', remember('/buckets/values/keys/expired') + '?ttl=1', b'gone', TEXT)
    put('/buckets/values/keys/deleted', b'gone')
    call('DELETE', '/buckets/values/keys/deleted')
    for size in (65535, 300000):
        put('/buckets/values/keys/k%d' % size, large('first', size))
        put('/buckets/values/keys/k%d' % size, large('second', size))
    call('POST', '/buckets/values/batch', b'{"op":"put","key":"batch","json":[1]}\n{"op":"put","key":"batch","json":[2],"meta":{"a":"b"}}\n')
    for path in ('keys/batch', 'index/tag_bin/b', 'index/size_int/0/9?return_terms=true', 'keys'):
        remember('/buckets/values/' + path)
    put('/buckets/retried/keys/id', b'first', X_Cartwheel_Request_Id='a' * 32, X_Cartwheel_Attempt='1')
    put('/buckets/retried/keys/key', b'first', Idempotency_Key='fixture-put')
    for key in ('id', 'key'):
        put('/buckets/retried/keys/%s?w=all' % key, b'later')
    operate('maps', 'user', {'update': {'name_register': 'Anna', 'logins_counter': 3, 'admin_flag': 'enable', 'tags_set': {'add': 'new'}}})
    operate('hlls', 'visitors', {'add_all': ['a', 'b', 'c']})
    call('POST', remember('/buckets/old/counters/k'), b'5')
    kept['deleted_version'] = int(put(NAMES + 'deleted', b'x')['X-Cartwheel-Version'])
    call('DELETE', NAMES + 'deleted')
    write_with_clients()

    # Indexes, a change feed, and numbers of replicas that differ from the new N. "pinned" stores the n_val 10002.
    restart(binary, '--chaos')
    call('PUT', remember('/buckets/pinned/props'), {'n': 2})
    call('PUT', remember('/buckets/single/props'), {'n': 1})
    call('PUT', remember('/types/pairs/props'), {'n': 2, 'consistent': True})
    call('PUT', remember('/buckets/orders/props'), {'changes': '365d', 'indexes': {'customer_bin': '/customer', 'total_num': '/total'}})
    for i in range(40):
        put('/buckets/orders/keys/o%03d' % i, {'customer': 'c%d' % (i % 7), 'total': i * 1.5 - 20})
    for i in range(6):
        put('/buckets/pinned/keys/k%d' % i, b'two replicas')
        put('/buckets/single/keys/k%d' % i, b'one replica')
        put('/types/pairs/buckets/b/keys/k%d' % i, b'two voters')
    kept['query_page'] = json.loads(call('GET', '/buckets/orders/index/customer_bin/c3?max_results=3')[1])['continuation']
    kept['list_page'] = json.loads(call('GET', '/buckets/orders/keys?prefix=o&limit=2')[1])['continuation']
    call('DELETE', '/buckets/orders/keys/o003')
    for query in ('/customer_bin/c3', '/total_num/-10/10.5?return_terms=true', '/customer_bin/c1?values=true', ''):
        remember('/buckets/orders/index' + query)
    kept['cursor'] = cursor('orders')
    put('/buckets/orders/keys/after-cursor', {'customer': 'late'})
    kept['session'] = put('/buckets/values/keys/session', b'mine', X_Cartwheel_Session='new')['X-Cartwheel-Session']
    kept['version'] = call('GET', NAMES + 'before01')[0]['X-Cartwheel-Version']

    # Conflicts: one from a network partition, one from a shared context, and identical siblings.
    put('/buckets/conflicts/keys/partition?w=all', b'before')
    isolate('n3', ['n1', 'n2'])
    put('/buckets/conflicts/keys/partition', b'majority', node=nodes[0])
    put('/buckets/conflicts/keys/partition?w=1', b'minority', node=nodes[2])
    inject('heal')
    healthy()
    kept['context'] = call('GET', '/buckets/conflicts/keys/partition?r=all', expect=(409,))[0][CONTEXT]
    for key, values in (('json', ([1], {'a': 2}, b'text')), ('identical', (b'same', b'same'))):
        empty = call('GET', '/buckets/conflicts/keys/' + key, expect=(404,))[0][CONTEXT]
        for value in values:
            put('/buckets/conflicts/keys/' + key, value, X_Cartwheel_Context=empty)
    remember('/buckets/conflicts/keys?values=true&keys=true')

    # The third node is killed, so that the others keep hints and it misses writes.
    time.sleep(max(6, written_at + 70 - time.time()))       # The members save each other's commit numbers every five seconds.
    inject('kill', node='n3')
    alive = alive[:2]
    time.sleep(8)
    for i in range(6):
        put('/buckets/pinned/keys/hint%d' % i, b'hint')
        put('/buckets/follows/keys/before%02d' % i, b'replaced while n3 was down')
        put(NAMES + 'missed%d' % i, b'missed', If_None_Match='*')
        put('/buckets/orders/keys/missed%d' % i, {'customer': 'c3', 'total': 1})
        operate('counters', 'missed', 1)
    call('DELETE', '/buckets/follows/keys/before11')
    for path in ('/buckets/values/props', '/types/consistent/props', '/types/counters/props', '/buckets/orders/keys', '/buckets/pinned/keys', NAMES[:-1]):
        remember(path)
    time.sleep(6)
    put('/buckets/values/keys/last', b'just before the crash')
    inject('kill', node='n1')
    inject('kill', node='n2')


def build_stopped():
    global alive
    restart(binary, '--chaos')
    call('PUT', remember('/buckets/orders/props'), {'changes': '365d', 'indexes': {'customer_bin': '/customer'}})
    for i in range(20):
        put('/buckets/orders/keys/o%02d' % i, {'customer': 'c%d' % (i % 3)})
    for i in range(5):
        put(NAMES + 'k%d' % i, b'owner %d' % i, If_None_Match='*')
    operate('counters', 'k', 5)
    command('cluster', 'commit', '--zone', 'n1=east,n2=east,n3=east', '--n-per-zone', '2', '--force', '--yes')
    healthy()
    command('cluster', 'pause')
    command('cluster', 'commit', '--n-per-zone', '3', '--yes')
    kept.update(per_zone=True, cursor=cursor('orders'))
    inject('stop', node='n3')
    alive = alive[:2]
    time.sleep(3)
    for i in range(20):
        put('/buckets/orders/keys/missed%d' % i, {'customer': 'c1'}, X_Cartwheel_Expires=FAR)
    for i in range(5):
        put('/buckets/orders/keys/o%02d' % i, {'customer': 'replaced'})
        call('DELETE', '/buckets/orders/keys/o%02d' % (i + 5))
    for path in ('keys', 'index/customer_bin/c1'):
        remember('/buckets/orders/' + path)


atexit.register(stop)
build_crashed() if kind == 'crashed' else build_stopped()
stop()
json.dump({'paths': paths, 'kept': kept}, open(os.path.join(MAKE, 'written.json'), 'w'), indent=1)

# The expected results and the backups come from a copy.
subprocess.run(['cp', '-a', '--sparse=always', 'data', 'copy'], cwd=TOP, check=True)
alive = nodes
restart(binary, data='copy')
subprocess.run([sys.executable, '-B', os.path.join(TOP, 'verify.py'), '--record', *nodes], check=True)
if kind == 'crashed':
    command('backup', 'backup', cwd=TOP)
    command('backup', '-', stdout=open(os.path.join(TOP, 'backup.cwb'), 'wb'))
stop()
shutil.rmtree(os.path.join(TOP, 'copy'))
