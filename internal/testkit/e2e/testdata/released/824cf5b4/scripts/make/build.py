"""Writes the folders stopped and crashed into the current directory. Usage: build.py BINARY_0.11.0 PORT"""
import atexit, json, os, shutil, signal, subprocess, sys, time, urllib.request
TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.dont_write_bytecode = True
sys.path.insert(0, TOP)
from verify import AGED, CONTEXT, COUNTERS, FREED, JSON, LEGACY, MAPS, POSTS, SETS, TEXT, UPDATES, content, named, request

binary, port = os.path.abspath(sys.argv[1]), int(sys.argv[2])
alive = nodes = ['http://127.0.0.1:%d' % (port + 10 * i) for i in range(3)]
NAMES, CHAOS = ('n1', 'n2', 'n3'), 'http://127.0.0.1:%d/chaos' % (port + 9)
dev = None
paths, model, kept, calls = [], {}, {'runs': 0}, 0     # For each key, the model has its bytes, a typed value or None.


def call(method, path, body=None, headers=JSON, expect=(200, 201, 204), node=None):
    """Every request goes to /v1, except those for legacy counters."""
    global calls
    calls += 1
    status, head, text = request(node or alive[calls % len(alive)], method, '/v1' * (not path.startswith(LEGACY)) + path, encoded(body), headers)
    assert status in expect, (method, path, status, text[:300])
    return head, text


def encoded(body):
    return body if isinstance(body, (bytes, type(None))) else json.dumps(body).encode()


def remember(path):
    if path not in paths:
        paths.append(path)
    return path


def put(path, body, headers={}, query='', node=None):
    model[remember(path)] = None if 'ttl=3s' in query else body
    return call('PUT', path + query, body, {**TEXT, **headers}, node=node)[0]


def context_of(path):
    return call('GET', path, expect=(200, 404))[0][CONTEXT]


def set_props(path, **props):
    call('PUT', remember(path + '/props'), props)


def drop(bucket):
    last = json.loads(call('DELETE', bucket + '?confirm=' + bucket.rpartition('/')[2])[1].splitlines()[-1])
    assert last['done'] and last['dropped'] == 0, last      # All values have expired, so the drop only frees them.


def stored(bucket, key, kind='default'):
    """For each owner that is up, whether each of its siblings is a tombstone."""
    owners = json.loads(call('GET', '/cluster/explain?type=%s&bucket=%s&key=%s' % (kind, bucket, key))[1])['owners']
    return [sorted(bool(sibling.get('deleted')) for sibling in owner.get('siblings') or []) for owner in owners if not owner.get('error')]


def command(*args, **options):
    """Returns the command's warnings."""
    return subprocess.run([binary, *args, '--endpoint', alive[0]], check=True, stderr=subprocess.PIPE, **options).stderr.decode()


def wait_until(condition):
    for _ in range(240):
        time.sleep(1)
        if condition():
            return
    raise TimeoutError


def is_healthy():
    return all(subprocess.run([binary, 'status', '--check', '--endpoint', node], capture_output=True).returncode == 0 for node in nodes)


def stop():
    if dev and dev.poll() is None:
        dev.send_signal(signal.SIGINT)
        dev.wait()


def restart(data, **variables):
    global dev
    stop()
    dev = subprocess.Popen([binary, 'dev', '--chaos', '--port', str(port), '--data', data, '--memory', '512MiB'], stdout=subprocess.DEVNULL, env={**os.environ, **variables})
    wait_until(is_healthy)


def inject(fault, node):
    urllib.request.urlopen(urllib.request.Request(CHAOS + '/' + fault, encoded({'node': node}), JSON)).read()


def ticket(name, data='data'):
    return json.load(open('%s/%s/actors.json' % (data, name)))


def copy(source, target):
    os.makedirs(os.path.dirname(target) or '.', exist_ok=True)
    subprocess.run(['cp', '-a', '--sparse=always', source, target], check=True)


def write_run():
    """Every node writes the same keys."""
    run = kept['runs']
    kept['runs'] += 1
    for i, node in enumerate(nodes):
        for name in ('plain', 'forked'):
            put(AGED + name, b'run %d node %d' % (run, i), query='?w=all', node=node)
        put('/types/consistent/buckets/aged/keys/k', b'run %d node %d' % (run, i), node=node)
        call('POST', COUNTERS + 'total?w=all', 1, node=node)
        call('POST', MAPS + 'small?w=all', {'update': {'a_counter': 1, 'b_counter': -2}}, node=node)
    call('POST', SETS + 'runs?w=all', {'add_all': ['run %d' % run, 'always']})
    model[remember(COUNTERS + 'total')] = 3 * kept['runs']
    model[remember(MAPS + 'small')] = {'a_counter': 3 * kept['runs'], 'b_counter': -6 * kept['runs']}
    model[remember(SETS + 'runs')] = sorted(['always', *('run %d' % i for i in range(kept['runs']))])
    kept['last_context'] = context_of(AGED + 'plain')
    kept.setdefault('first_context', kept['last_context'])
    kept.setdefault('set_context', json.loads(call('GET', SETS + 'runs')[1])['context'])


def actors_of(key):
    return len(json.loads(call('GET', '/cluster/explain?bucket=aged&key=' + key)[1])['owners'][0]['clock'])


def roll(times):
    """Writes between rolling restarts, which must add no actor."""
    write_run()
    actors = actors_of('plain')
    for _ in range(times):
        for name in NAMES:
            inject('stop', name)
            inject('start', name)
            wait_until(is_healthy)
        write_run()
    assert actors_of('plain') == actors, (actors, actors_of('plain'))


def race_delete(name):
    """Deletes a legacy counter with a context that lacks its last increment."""
    key = LEGACY.replace('counters', 'keys') + name
    context = context_of(key)
    call('POST', LEGACY + name, 1)
    call('DELETE', key, None, {CONTEXT: context})
    model[remember(LEGACY + name)] = 1


def record(folder, with_backups):
    """The expected results and the backups come from a copy of the saved nodes, which must agree with the model."""
    os.makedirs(folder + '/make')
    for name in ('verify.py', 'make/build.py'):
        shutil.copy(os.path.join(TOP, name), os.path.join(folder, name))
    json.dump({'paths': paths, 'kept': kept}, open(folder + '/make/written.json', 'w'), indent=1)
    copy(folder + '/data', 'copy')
    restart('copy')
    for path, want in model.items():
        text = call('GET', path + '?r=all' * ('/consistent/' not in path), expect=(404 if want is None else 200,))[1]
        assert want is None or want == (json.loads(text)['value'] if '/datatypes/' in path else int(text) if path.startswith(LEGACY) else text), (path, text)
    subprocess.run([sys.executable, '-B', folder + '/verify.py', '--record', *nodes], check=True)
    if with_backups:    # One missing member is a write quorum of the bucket "weak".
        inject('stop', 'n3')
        time.sleep(10)
        for warnings in (command('backup', 'backup', cwd=folder), command('backup', '-', stdout=open(folder + '/backup.cwb', 'wb'))):
            assert 'may miss' in warnings, warnings
        for name in ('backup/manifest.cwb', 'backup.cwb'):
            assert b'"may_miss_writes":true' in open(folder + '/' + name, 'rb').read(), name
    stop()
    shutil.rmtree('copy')


atexit.register(stop)

# Another cluster provides a backup of permanent values.
restart('source')
put('/buckets/outlives/keys/permanent', b'no expiry')
put('/buckets/outlives/keys/long', b'a late expiry', query='?ttl=25000d')
command('backup', 'permanent', '--bucket', 'outlives')

# A reaping round frees a value whose record stays for its idempotency key.
restart('data', CARTWHEEL_REAP_AFTER='20s')
put('/buckets/round/keys/id', content('id', 1000), {'Idempotency-Key': 'round'}, '?ttl=3s&w=all')
wait_until(lambda: stored('round', 'id') == [[True]] * 3)

restart('data')
set_props('/buckets/outlives', ttl='1h')
set_props('/buckets/freed', changes='365d')
set_props('/buckets/latest', allow_mult=False)
set_props('/buckets/weak', r='all', w=1)
roll(4)
command('restore', 'permanent')     # This revokes the mark that all values in "outlives" expire.
put('/buckets/weak/keys/k', b'w=1', query='?w=all')
put('/buckets/weak/keys/blob', content('live blob', 100000), query='?w=all')

kept['locations'] = []
for name, path, body, headers in POSTS:
    status, head, text = request(nodes[0], 'POST', path, body, {**named('post ' + name), **headers})
    assert status == 201, (name, status, text)
    kept['locations'].append(head['Location'])
    model[remember(head['Location'].removeprefix('/v1'))] = ['a'] if name == 'set' else body
put(kept['locations'][3].removeprefix('/v1'), b'the replacement')

for name in ('deleted', 'raced', 'restarted', 'missed'):
    for node in nodes:
        call('POST', LEGACY + name + '?w=all', 1000, node=node)
race_delete('raced')
for name in ('deleted', 'restarted'):
    call('DELETE', '/buckets/likes/keys/%s?w=all' % name)
call('POST', LEGACY + 'restarted?w=all', 7)
for name, total in (('deleted', None), ('restarted', 7), ('missed', 3000)):
    model[remember(LEGACY + name)] = total

# Drops free expired values of every kind. Some keys then get new values beside or over their tombstones.
BRIEF = '?ttl=3s&w=all'
for name in ('id', 'renewed', 'overwritten', 'context', 'blob'):
    put(FREED + name, content(name, 100000 if name == 'blob' else 1000), named(name), BRIEF)
kept['freed_context'], before_expiry, empty = (context_of(FREED + name) for name in ('context', 'renewed', 'siblings'))
for node in nodes:
    put(FREED + 'siblings', content(node, 1000), {CONTEXT: empty, 'X-Cartwheel-Index-Age_int': '7'}, BRIEF, node)
for name in ('gone', 'renewed'):
    put('/buckets/latest/keys/' + name, content(name, 1000), named('latest ' + name), BRIEF)
    put('/types/consistent/buckets/freed/keys/' + name, content(name, 1000), named('consistent ' + name), '?ttl=3s')
    for kind, (expired, _, _) in UPDATES.items():
        path = remember('/types/%s/buckets/freed/datatypes/%s' % (kind, name))
        call('POST', path + BRIEF, expired, {**named(kind + ' ' + name), **JSON})
        model[path] = None
time.sleep(8)
kept['cursor'] = json.loads(call('GET', '/buckets/freed/changes?since=all&follow=false')[1].splitlines()[-1])['cursor']
for bucket in ('/buckets/freed', '/buckets/latest', *('/types/%s/buckets/freed' % kind for kind in ('consistent', *UPDATES))):
    drop(bucket)
    remember(bucket + '/keys')
put(FREED + 'renewed', b'alive', {CONTEXT: before_expiry}, '?w=all')
for path in (FREED + 'overwritten', '/buckets/latest/keys/renewed', '/types/consistent/buckets/freed/keys/renewed'):
    put(path, b'alive')
for kind, (_, later, value) in UPDATES.items():
    path = '/types/%s/buckets/freed/datatypes/renewed' % kind
    call('POST', path + '?w=all', later)
    model[path] = value
for path in ('/buckets/posted/keys', '/buckets/likes/keys', '/buckets/outlives/keys', '/buckets/posted/index/age_int/7', '/buckets/freed/index/age_int/7'):
    remember(path)
time.sleep(12)
for where, want in (
    (('freed', 'blob'), [True]), (('freed', 'siblings'), [True] * 3), (('freed', 'renewed'), [False, True]), (('round', 'id'), [True]),
    (('likes', 'deleted'), [True, True]), (('likes', 'raced'), [False, True, True]), *((('freed', 'gone', kind), [True]) for kind in UPDATES),
):
    assert stored(*where) == [want] * 3, (where, stored(*where))
for name in NAMES:      # The last node finds no member that could confirm its shutdown.
    inject('stop', name)
stop()
assert ['token' in ticket(name) for name in NAMES] == [True, True, False]
copy('data', 'stopped/data')
record('stopped', True)

# The records of the last run stay in the write-ahead logs of n1 and n2. n3 stops earlier, and misses a drop and a delete.
restart('data')
set_props('/buckets/single', n=1)
roll(1)
for i in range(12):     # No other replica can hide the loss of these keys.
    put('/buckets/single/keys/log/%d' % i, content('log %d' % i, 100000 if i < 6 else 100))
for name in ('gone', 'renewed'):
    put('/buckets/missed/keys/' + name, content(name, 100000), named('missed ' + name), BRIEF)
before_expiry = context_of('/buckets/missed/keys/renewed')
inject('stop', 'n3')
alive = nodes[:2]
time.sleep(10)
drop('/buckets/missed')
assert stored('missed', 'gone') == [[True]] * 2
put('/buckets/missed/keys/renewed', b'alive', {CONTEXT: before_expiry})
race_delete('missed')
for path in ('/buckets/missed/keys', '/buckets/single/keys'):
    remember(path)

# A copy of frozen nodes has the files that kill -9 would leave. Their originals live on, so that n3 can use its ticket.
for name in NAMES[:2]:
    inject('pause', name)
copy('data', 'crashed/data')
for name in NAMES[:2]:
    inject('resume', name)
assert 'token' in ticket('n3', 'crashed/data')
inject('start', 'n3')
alive = nodes
wait_until(is_healthy)
actors = actors_of('forked')
for i in range(10):
    call('PUT', AGED + 'forked?w=all', b'future', TEXT, node=nodes[2])
assert actors_of('forked') == actors
kept['future_context'] = context_of(AGED + 'forked')
record('crashed', False)
