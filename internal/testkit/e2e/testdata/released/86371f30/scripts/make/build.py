"""Writes data/, expected.json and both backups beside make/, with version 0.9.0. Usage: build.py BINARY PORT"""
import atexit, contextlib, hashlib, json, os, shutil, signal, subprocess, sys, threading, time, urllib.request, uuid
MAKE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(MAKE)
sys.dont_write_bytecode = True
sys.path.insert(0, TOP)
from verify import ATTEMPT, CONTEXT, ID, JSON, TEXT, UUID, request

binary, port = os.path.abspath(sys.argv[1]), int(sys.argv[2])
os.chdir(TOP)
alive = nodes = ['http://127.0.0.1:%d' % (port + 10 * i) for i in range(3)]
dev = None
paths, model, kept, calls = [], {}, {'versions': {}}, 0     # The model has the last value of each key, or None.
NAMES, CONFIG, LARGE = '/types/consistent/buckets/names/keys/', '/buckets/config/keys/', '/buckets/large/keys/'


def call(method, path, body=None, headers=JSON, expect=(200, 201, 204)):
    """Every request goes to /v1."""
    global calls
    calls += 1
    status, head, text = request(alive[calls % len(alive)], method, '/v1' + path, encoded(body), headers)
    assert status in expect, (method, path, status, text[:300])
    return head, text


def encoded(body):
    return body if isinstance(body, (bytes, type(None))) else json.dumps(body).encode()


def remember(path):
    if path not in paths:
        paths.append(path)
    return path


def put(path, body, headers={}, query=''):
    model[remember(path)] = encoded(body)
    return call('PUT', path + query, body, {**(TEXT if isinstance(body, bytes) else JSON), **headers})[0]


def drop(keys, prefix):
    bucket = keys[:-len('/keys/')]
    text = call('DELETE', '%s?confirm=%s&prefix=%s' % (bucket, bucket.rpartition('/')[2], prefix))[1]
    assert json.loads(text.splitlines()[-1])['done'], text
    model.update({path: None for path in model if path.startswith(keys + prefix)})


def mebibyte(seed):
    """Each 64 KiB differ, so that a misplaced part is noticed."""
    return b''.join(hashlib.sha256(b'%s %d' % (seed.encode(), i)).hexdigest().encode() * 1024 for i in range(16))


def command(*args, **options):
    return subprocess.run([binary, *args, '--endpoint', alive[0]], **{'check': True, **options})


def stop():
    if dev and dev.poll() is None:
        dev.send_signal(signal.SIGINT)
        dev.wait()


def restart(data, *args):
    global dev
    stop()
    dev = subprocess.Popen([binary, 'dev', '--port', str(port), '--data', data, '--memory', '256MiB', *args], stdout=subprocess.DEVNULL)
    for _ in range(120):
        time.sleep(1)
        if all(subprocess.run([binary, 'status', '--check', '--endpoint', node], capture_output=True).returncode == 0 for node in alive):
            return
    raise TimeoutError


def inject(fault, node):
    with contextlib.suppress(*[OSError] * (fault != 'kill')):       # A start or stop is interrupted on purpose.
        urllib.request.urlopen(urllib.request.Request('http://127.0.0.1:%d/chaos/%s' % (port + 9, fault), encoded({'node': node}), JSON)).read()


def markers(node):
    return [name[:11] for name in os.listdir('data/%s/objects' % node) if name.startswith(('LAST-COMMIT-', 'OPEN'))]


def kill_during(step, node):
    """Kills a node as soon as its start or stop has replaced OPEN with LAST-COMMIT."""
    threading.Thread(target=inject, args=(step, node), daemon=True).start()
    end = time.time() + 60
    while markers(node) != ['LAST-COMMIT']:
        assert time.time() < end, 'the moment was missed; run the script again'
    os.kill(int(open('data/%s/LOCK' % node).read()), signal.SIGKILL)


atexit.register(stop)

# Another cluster deletes linearizable keys between two backups.
alive = nodes[:1]
restart('source', '--nodes', '1')
for i in range(4):
    put(NAMES + 'users/kept%d' % i, b'owner %d' % i)
    kept['versions']['users/deleted%d' % i] = int(put(NAMES + 'users/deleted%d' % i, b'must not return')['X-Cartwheel-Version'])
older = command('backup', '-', stdout=subprocess.PIPE).stdout
drop(NAMES, 'users/deleted')
newer = command('backup', '-', stdout=subprocess.PIPE).stdout

# The first run ends cleanly, so its records are in tables, and commits.json says where it has ended.
alive = nodes
restart('data')
shutil.rmtree('source')
call('PUT', remember('/buckets/config/props'), {'changes': '365d', 'indexes': {'owner_bin': '/owner'}})
call('PUT', remember('/buckets/single/props'), {'n': 1})
for key in ('app', 'app/db', 'app/db/host', 'app/db/port', 'app/old', 'app/older', 'gr%C3%BC%C3%9F/a%2Bb%20c', 'odd%2F%2F..%2F', '%2Fleading', 'x/props', '/'.join('d' * 200)):
    put(CONFIG + key, {'owner': 'team/a', 'key': key[:40]})
for i in range(4):
    put(CONFIG + 'app/old/%d' % i, {'owner': 'team/a'})
    put(CONFIG + 'late/%d' % i, {'owner': 'team/b'})
put(CONFIG + 'app/old/again', {'owner': 'team/a'})
for key, value in (('text', mebibyte('text')), ('zeros', bytes(2 ** 20)), ('replaced', mebibyte('first')), ('dropped/0', mebibyte('dropped'))):
    put(LARGE + 'mib/' + key, value)
for key, attempt, query in (('current', '1', ''), ('replaced', '1', ''), ('numbered', '2', ''), ('expiring', '1', '?ttl=25000d')):
    put('/buckets/retried/keys/' + key, b'first', {ID: UUID, ATTEMPT: attempt}, query)
for i in range(70):     # These ids would have displaced that of the numbered retry in 0.8.0.
    put('/buckets/retried/keys/numbered', b'%d' % i, {ID: str(uuid.UUID(int=i + 1))})

# The records of the second run stay in the write-ahead logs.
restart('data', '--chaos')
command('restore', '-', input=newer)
command('restore', '-', input=older)
for key in ('replaced', 'numbered', 'expiring'):
    put('/buckets/retried/keys/' + key, b'later')
for kind, operation in (('counters', 7), ('sets', {'add_all': ['a/b', 'c']}), ('maps', {'update': {'name_register': 'Anna'}})):
    for key in ('shop/eu/1', 'shop/us/1'):
        call('POST', remember('/types/%s/buckets/typed/datatypes/%s' % (kind, key)), operation, {**JSON, ID: UUID})
    drop('/types/%s/buckets/typed/keys/' % kind, 'shop/us/')
for i in range(2):
    kept['versions']['brief/%d' % i] = int(put(NAMES + 'brief/%d' % i, b'dropped', {ID: UUID})['X-Cartwheel-Version'])
put(NAMES + 'mib', mebibyte('linearizable'))
put(NAMES + 'century', b'the longest web session', query='?ttl=36500d')
put(LARGE + 'mib/replaced', mebibyte('second'), {'X-Cartwheel-Meta-Colour': 'red'})
empty = call('GET', LARGE + 'mib/conflict', expect=(404,))[0][CONTEXT]
for seed in ('left', 'right'):
    call('PUT', remember(LARGE + 'mib/conflict') + '?w=all', mebibyte(seed), {**TEXT, CONTEXT: empty})
kept['context'] = call('GET', LARGE + 'mib/conflict', expect=(409,))[0][CONTEXT]
kept['version'] = call('GET', NAMES + 'users/kept1')[0]['X-Cartwheel-Version']
kept['keys_page'] = json.loads(call('GET', CONFIG[:-1] + '?prefix=app/&limit=2')[1])['continuation']
kept['buckets_page'] = json.loads(call('GET', '/buckets?limit=2')[1])['continuation']
time.sleep(3)
kept['cursor'] = json.loads(call('GET', '/buckets/config/changes?since=all&follow=false')[1].splitlines()[-1])['cursor']
for keys, prefix in ((CONFIG, 'app/old/'), (NAMES, 'brief/'), (LARGE, 'mib/dropped/')):
    drop(keys, prefix)
put(CONFIG + 'app/old/again', {'owner': 'team/c'})
for i in range(12):     # No other replica can hide the loss of these keys.
    put('/buckets/single/keys/log/%d' % i, b'only in one write-ahead log')

# The third node misses a drop and some writes.
time.sleep(6)
inject('kill', 'n3')
alive = nodes[:2]
time.sleep(8)
drop(CONFIG, 'late/')
for i in range(4):
    put(CONFIG + 'missed/%d' % i, {'owner': 'team/b'}, {ID: UUID})
put(LARGE + 'mib/missed', mebibyte('missed'))
put(NAMES + 'users/deleted3', b'written over a restored tombstone', {'If-None-Match': '*'})
for path in (NAMES[:-1], CONFIG[:-1], LARGE[:-1], '/buckets/single/keys', '/types/consistent/props', CONFIG[:-1] + '?prefix=app/&values=true&keys=true',
             '/buckets/config/index/owner_bin/team%2Fa', '/buckets/config/index/owner_bin/a/z?return_terms=true'):
    remember(path)
inject('kill', 'n2')
kill_during('stop', 'n1')
kill_during('start', 'n2')
stop()
assert [markers(node) for node in ('n1', 'n2', 'n3')] == [['LAST-COMMIT'], ['LAST-COMMIT'], ['OPEN']], 'the moment was missed; run the script again'
json.dump({'paths': paths, 'kept': kept}, open('make/written.json', 'w'), indent=1)

# The expected results and the backups come from a copy, which must agree with the model and still have the restored tombstones.
subprocess.run(['cp', '-a', '--sparse=always', 'data', 'copy'], check=True)
alive = nodes
restart('copy')
command('backup', 'backup')
command('backup', '-', stdout=open('backup.cwb', 'wb'))
command('restore', '-', input=older)
for path, value in model.items():
    text = call('GET', path, expect=(404 if value is None else 200,))[1]
    assert value in (None, text), path
subprocess.run([sys.executable, '-B', 'verify.py', '--record', *nodes], check=True)
stop()
shutil.rmtree('copy')
