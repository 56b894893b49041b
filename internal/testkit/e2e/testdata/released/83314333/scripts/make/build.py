"""Writes the folders stopped and crashed into the current directory. Usage: build.py BINARY_0.10.0 BINARY_0.9.0 PORT"""
import atexit, json, os, shutil, signal, subprocess, sys, time, urllib.request
TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.dont_write_bytecode = True
sys.path.insert(0, TOP)
from verify import AGED, CONTEXT, COUNTERS, ID, JSON, LARGE, LIMIT, MAPS, MIB, SETS, STATE, TEXT, content, named, request

current, previous, port = os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]), int(sys.argv[3])
alive = nodes = ['http://127.0.0.1:%d' % (port + 10 * i) for i in range(3)]
dev = None
RUNS = 30
paths, model, kept, calls = [], {}, {'runs': RUNS}, 0     # For each key, the model has its bytes, a set of siblings, a typed value or None.


def call(method, path, body=None, headers=JSON, expect=(200, 201, 204), node=None):
    """Every request goes to /v1."""
    global calls
    calls += 1
    status, head, text = request(node or alive[calls % len(alive)], method, '/v1' + path, encoded(body), headers)
    assert status in expect, (method, path, status, text[:300])
    return head, text


def encoded(body):
    return body if isinstance(body, (bytes, type(None))) else json.dumps(body).encode()


def remember(path):
    if path not in paths:
        paths.append(path)
    return path


def put(path, body, headers={}, query='', node=None):
    model[remember(path)] = body
    return call('PUT', path + query, body, {**TEXT, **headers}, node=node)[0]


def add_sibling(path, body, context, query='', node=None):
    model.setdefault(remember(path), set()).add(body)
    call('PUT', path + query, body, {**TEXT, CONTEXT: context}, node=node)


def set_props(path, **props):
    call('PUT', remember(path + '/props'), props)


def command(*args, **options):
    return subprocess.run([current, *args, '--endpoint', alive[0]], check=True, **options)


def stop():
    if dev and dev.poll() is None:
        dev.send_signal(signal.SIGINT)
        dev.wait()


def restart(data, *args, binary=current):
    global dev
    stop()
    dev = subprocess.Popen([binary, 'dev', '--port', str(port), '--data', data, '--memory', '512MiB', *args], stdout=subprocess.DEVNULL)
    for _ in range(180):
        time.sleep(1)
        if all(subprocess.run([binary, 'status', '--check', '--endpoint', node], capture_output=True).returncode == 0 for node in alive):
            return
    raise TimeoutError


def inject(fault, node):
    urllib.request.urlopen(urllib.request.Request('http://127.0.0.1:%d/chaos/%s' % (port + 9, fault), encoded({'node': node}), JSON)).read()


def record(folder, with_backups):
    """Saves the stopped nodes. The expected results and the backups come from a copy, which must agree with the model."""
    os.makedirs(folder + '/make')
    for name in ('verify.py', 'make/build.py'):
        shutil.copy(os.path.join(TOP, name), os.path.join(folder, name))
    json.dump({'paths': paths, 'kept': kept}, open(folder + '/make/written.json', 'w'), indent=1)
    for target in (folder + '/data', 'copy'):
        subprocess.run(['cp', '-a', '--sparse=always', 'data', target], check=True)
    restart('copy')
    for path, want in model.items():
        text = call('GET', path + '?r=all' * ('/consistent/' not in path), expect=(404 if want is None else 409 if isinstance(want, set) else 200,))[1]
        if isinstance(want, set):
            assert {value['value'].encode() for value in json.loads(text)['siblings']} == want, path
        else:
            assert want in (None, json.loads(text)['value'] if '/datatypes/' in path else text), path
    if with_backups:
        command('backup', 'backup', cwd=folder)
        command('backup', '-', stdout=open(folder + '/backup.cwb', 'wb'))
    subprocess.run([sys.executable, '-B', folder + '/verify.py', '--record', *nodes], check=True)
    stop()
    shutil.rmtree('copy')


atexit.register(stop)

# Version 0.9.0 stores the property without effect.
restart('data', binary=previous)
assert request(nodes[0], 'PUT', remember('/buckets/inert/props'), encoded({'props': {'max_value_bytes': 10}}), JSON)[0] == 204
put('/buckets/inert/keys/k', b'longer than ten bytes', query='?w=all')
time.sleep(3)

# Every node writes the same keys in each run, and each run ends cleanly.
for run in range(RUNS):
    restart('data')
    for i, node in enumerate(nodes):
        put(AGED + 'plain', b'run %d node %d' % (run, i), query='?w=all', node=node)
        put(AGED + 'busy', b'run %d node %d' % (run, i), query='?w=all', node=node)
        put(STATE + 'aged', b'run %d node %d' % (run, i), node=node)
        call('POST', COUNTERS + 'total?w=all', 1, named('total %d %d' % (run, i)), node=node)
        call('POST', MAPS + 'small?w=all', {'update': {'a_counter': 1, 'b_counter': -2, 'run_register': str(run), 'in_map': {'update': {'c_counter': 3}}}}, node=node)
    put(AGED + 'retried', b'run %d' % run, named('retried %d' % run, 2), '?w=all')
    call('POST', MAPS + 'wide?w=all', {'update': {'%d_counter' % i: i + 1 for i in range(100)}})
    call('POST', MAPS + 'removed?w=all', {'remove': ['a_counter']} if run == 19 else {'update': {'a_counter': 1}})
    call('POST', SETS + 'runs?w=all', {'add_all': ['run %d' % run, 'always']})
    if run < 5:
        put(AGED + 'deleted', b'run %d' % run)
    if run == 0:
        kept['first_context'] = call('GET', AGED + 'plain')[0][CONTEXT]
        kept['set_context'] = json.loads(call('GET', SETS + 'runs')[1])['context']
        empty = call('GET', AGED + 'siblings', expect=(404,))[0][CONTEXT]
    if run % 6 == 0:
        add_sibling(AGED + 'siblings', b'run %d' % run, empty, '?w=all')
kept['last_context'] = call('GET', AGED + 'plain')[0][CONTEXT]
for i in range(128):    # The markers of these ids make the context long enough for the warning.
    head = put(AGED + 'busy', b'%d' % i, named('busy %d' % i, 2) if i < 64 else {ID: named('busy %d' % i)[ID]}, '?w=all')
assert 'context' in head.get('X-Cartwheel-Warning', ''), len(call('GET', AGED + 'busy')[0][CONTEXT])
elements = ['%03d' % i + 'x' * 997 for i in range(600)]
for start in range(0, 600, 200):
    call('POST', SETS + 'large?w=all', {'add_all': elements[start:start + 200]})
for path, value in {
    COUNTERS + 'total': 3 * RUNS,
    MAPS + 'small': {'a_counter': 3 * RUNS, 'b_counter': -6 * RUNS, 'run_register': str(RUNS - 1), 'in_map': {'c_counter': 9 * RUNS}},
    MAPS + 'wide': {'%d_counter' % i: RUNS * (i + 1) for i in range(100)},
    MAPS + 'removed': {'a_counter': RUNS - 20},
    SETS + 'runs': sorted(['always', *('run %d' % i for i in range(RUNS))]),
    SETS + 'large': elements,
}.items():
    model[remember(path)] = value

# The limits, and large values.
set_props('/buckets/large', max_value_bytes=LIMIT, changes='365d', indexes={'owner_bin': '/owner'})
set_props('/buckets/single', max_value_bytes=LIMIT, n=1)
set_props('/types/files', max_value_bytes=2000000)
time.sleep(3)
set_props('/types/files/buckets/overrides', max_value_bytes=1000)
for bucket in ('/buckets/lowered', '/buckets/reset', '/types/consistent/buckets/state'):
    set_props(bucket, max_value_bytes=LIMIT)
time.sleep(3)
put(LARGE + 'text', content('text', LIMIT), named('text'))
put(LARGE + 'binary', b'\xff' + content('binary', MIB), {'Content-Type': 'video/mp4', 'X-Cartwheel-Meta-Colour': 'red'}, '?ttl=25000d')
put(LARGE + 'zeros', bytes(MIB + 1))
put(LARGE + 'json', encoded({'text': content('json', MIB).decode(), 'owner': 'anna'}), JSON)
put(LARGE + 'shrunk', content('shrunk', 2000000), named('shrunk'))
put(LARGE + 'grown', b'small at first')
for path in (LARGE + 'deleted', LARGE + 'old/0', STATE + 'deleted', '/buckets/lowered/keys/k', '/buckets/reset/keys/k', '/types/files/buckets/inherits/keys/k',
             *('/buckets/single/keys/table/%d' % i for i in range(3))):
    put(path, content(path, MIB + 1))
kept['version'] = put(STATE + 'large', content('state', LIMIT), {**named('state'), 'If-None-Match': '*'})['X-Cartwheel-Version']
empty = call('GET', LARGE + 'two', expect=(404,))[0][CONTEXT]
for seed in ('left', 'right'):
    add_sibling(LARGE + 'two', content(seed, 1500000), empty, '?w=all')
kept['context'] = call('GET', LARGE + 'two', expect=(409,))[0][CONTEXT]
kept['etag'] = call('HEAD', LARGE + 'text')[0]['ETag']
time.sleep(3)
kept['cursor'] = json.loads(call('GET', '/buckets/large/changes?since=all&follow=false')[1].splitlines()[-1])['cursor']
put(LARGE + 'shrunk', b'small now')
put(LARGE + 'grown', content('grown', MIB + 1))
for path in (LARGE + 'deleted', STATE + 'deleted', AGED + 'deleted'):
    call('DELETE', path)
    model[path] = None
call('DELETE', LARGE[:-1] + '?prefix=old/&confirm=large')
model[LARGE + 'old/0'] = None
set_props('/buckets/lowered', max_value_bytes=100)
set_props('/buckets/reset', max_value_bytes=None)
for path in (LARGE[:-1], STATE[:-1], AGED[:-1], '/buckets/single/keys', '/types/files/buckets/inherits/props', '/buckets/large/index/owner_bin/anna'):
    remember(path)
time.sleep(12)
stop()
record('stopped', False)

# The records of the last run stay in the write-ahead logs. First, n3 stores a sibling that the others miss.
restart('data', '--chaos')
empty = call('GET', LARGE + 'three', expect=(404,))[0][CONTEXT]
for i in range(12):     # No other replica can hide the loss of these keys.
    put('/buckets/single/keys/log/%d' % i, content('log %d' % i, MIB + 1 if i < 3 else 100))
put(STATE + 'missed', content('old state', MIB + 1))
put(LARGE + 'missed', content('old', MIB + 1), query='?w=all')
time.sleep(3)
for other in ('n1', 'n2'):
    command('chaos', 'cut', 'n3', other, '--chaos-url', 'http://127.0.0.1:%d' % (port + 9))
time.sleep(15)
add_sibling(LARGE + 'three', content('third', 5600000), empty, '?w=1', nodes[2])
time.sleep(2)
inject('kill', 'n3')
alive = nodes[:2]
for seed in ('first', 'second'):
    add_sibling(LARGE + 'three', content(seed, 5600000), empty)
put(STATE + 'missed', content('new state', MIB + 1), named('missed state'))
put(LARGE + 'missed', content('new', MIB + 1), named('missed'))
inject('kill', 'n2')
inject('kill', 'n1')
stop()
alive = nodes
record('crashed', True)
