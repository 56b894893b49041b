#!/usr/bin/env python3
"""Checks that a cluster started on this fixture shows everything that was stored in it, and that the additions of 0.10.0 work.

    verify.py URL URL URL              a cluster that was started on a copy of data/
    verify.py --restored URL URL URL   a new cluster into which a backup was restored
    verify.py --record URL URL URL     writes expected.json

It compares every path through every node, with and without the prefix /v1. It then tries the contexts, cursors and request ids that
clients may have kept, and the new rules of the API. It compares statuses, codes, fields and headers, but no message for people.
Run it once per copy, because those trials write. Its last line is "N passed, N failed".
"""
import contextlib, hashlib, http.client, json, os, sys, time, urllib.parse, uuid

HERE = os.path.dirname(os.path.abspath(__file__))
JSON, TEXT = {'Content-Type': 'application/json'}, {'Content-Type': 'text/plain'}
CONTEXT, ID, ATTEMPT = 'X-Cartwheel-Context', 'X-Cartwheel-Request-Id', 'X-Cartwheel-Attempt'
MIB, LIMIT = 2 ** 20, 8000000
LARGE, STATE, AGED = '/buckets/large/keys/', '/types/consistent/buckets/state/keys/', '/buckets/aged/keys/'
MAPS, SETS, COUNTERS = ('/types/%s/buckets/aged/datatypes/' % name for name in ('maps', 'sets', 'counters'))
DETAILS = ('value', 'json', 'base64', 'content_type', 'expires', 'meta', 'indexes')
KEPT_HEADERS = ('content-type', 'x-cartwheel-expires', 'x-cartwheel-meta-', 'x-cartwheel-index-', 'x-riak-meta-', 'x-riak-index-')
results = []
patience = iter(range(120))     # The seconds that all waits may take together, so that a lost key fails instead of stalling the check.


def content(seed, size):
    """Compressible text in which every 64 KiB differ, so that a misplaced part is noticed."""
    return b''.join(hashlib.sha256(b'%s %d' % (seed.encode(), i)).hexdigest()[:16].encode() * 4096 for i in range(size // 65536 + 1))[:size]


def named(name, attempt=1):
    """The headers of a write whose request id is derived from a name."""
    return {**TEXT, ID: str(uuid.uuid5(uuid.NAMESPACE_URL, name)), ATTEMPT: str(attempt)}


def request(base, method, path, body=None, headers=None):
    """Sends a request, and repeats a GET while the node responds with 503."""
    url = urllib.parse.urlsplit(base)
    while True:
        connection = http.client.HTTPConnection(url.hostname, url.port, timeout=60)
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):    # A 413 can arrive before the body has been sent.
            connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        text = response.read()
        connection.close()
        if response.status != 503 or method != 'GET' or next(patience, None) is None:
            break
        time.sleep(1)
    return response.status, response.headers, text


def parse(text):
    try:
        return json.loads(text)
    except ValueError:
        return {}


def digest(value):
    text = value.decode('latin-1') if isinstance(value, bytes) else json.dumps(value, sort_keys=True)
    return text if len(text) <= 300 else hashlib.sha256(text.encode()).hexdigest()


def values_of(document):
    values = ({name: value[name] for name in DETAILS if name in value} for value in document.get('siblings', [document]))
    return sorted(digest(value) for value in values if value)


def observe(base, path):
    """What a client sees at a path, without the parts that a later version may encode differently."""
    quorum = '' if '/types/consistent/' in path else 'r=all'
    if '/keys/' in path:
        status, headers, body = request(base, 'GET', path + '?' + quorum)
        json_status, _, text = request(base, 'GET', path + '?format=json&' + quorum)
        document = parse(text)
        seen = {'status': status, 'json_status': [json_status, document.get('status')], 'values': values_of(document)}
        if status == 409 and seen['json_status'] == [409, 409]:  # The release reported a conflict in JSON with 200.
            seen['json_status'] = [200, 200]
        if status == 200:
            kept = sorted('%s: %s' % (name.lower(), value) for name, value in headers.items() if name.lower().startswith(KEPT_HEADERS))
            return {**seen, 'body': digest(body), 'headers': kept, 'version': headers.get('X-Cartwheel-Version')}
        return {**seen, 'code': parse(body).get('code'), 'listed': values_of(parse(body))} if path.startswith('/v1/') else seen
    status, _, text = request(base, 'GET', path + ('?r=all' if '/datatypes/' in path else ''))
    document = parse(text)
    if status != 200:
        return {'status': status, 'code': document.get('code')}
    if '/datatypes/' in path:
        return {'type': document.get('type'), 'value': digest(document.get('value'))}
    if not isinstance(document, dict):
        return {'value': document}
    if 'props' in document:
        return document['props']
    if 'objects' in document:
        return {'objects': [[entry['key'], entry.get('status'), values_of(entry)] for entry in document['objects']]}
    return {name: sorted(value) if path.endswith('keys=true') else value for name, value in document.items() if name != 'continuation'}


def check(ok, what, seen=''):
    results.append(bool(ok))
    if not ok:
        print('FAILED', what, str(seen)[:400])


def expect(base, what, method, path, status, body=None, headers=None, text=None, has=None, **fields):
    """Checks one response: its status, its whole text, some headers (True means any value) and some JSON fields."""
    seen, head, raw = request(base, method, path, body, headers)
    document = parse(raw)
    check(seen == status and text in (None, raw)
          and all(bool(head.get(name)) if value is True else head.get(name) == value for name, value in (has or {}).items())
          and all(isinstance(document, dict) and document.get(name) == value for name, value in fields.items()), what, (seen, raw[:200], dict(head)))
    if status >= 400 and path.startswith('/v1/') and method != 'HEAD':
        check(head.get_content_type() == 'application/json' and document.get('status') == status and document.get('error'), what + ', as JSON', raw)
    return head, document


def feed(base, bucket, query):
    status, _, text = request(base, 'GET', '/v1/buckets/%s/changes?follow=false&%s' % (bucket, query))
    lines = [json.loads(line) for line in text.splitlines()]
    return {line['key']: line['status'] for line in lines if 'key' in line}, status == 410 or any(line.get('status') == 410 for line in lines)


def try_ageing(base):
    """No key has been written yet, so a node knows these keys only from its file aged-keys, or from a restore."""
    paths = ['/v1/types/sets/buckets/aged/keys/large']
    if len(request(base, 'GET', '/v1' + AGED + 'busy')[1].get(CONTEXT, '')) >= 3000:     # A later version may shorten the context.
        paths.append('/v1' + AGED + 'busy')
    for _ in range(20):
        risks = json.dumps(parse(request(base, 'GET', '/cluster')[2]).get('risks'))
        if all(path in risks for path in paths):
            break
        time.sleep(1)
    for path in paths:
        check(path in risks, 'the risks name ' + path, risks)


def try_limits(base):
    """Each stored max_value_bytes is in force, except for the one that 0.9.0 has stored."""
    for bucket, limit in (('/buckets/large', LIMIT), ('/buckets/lowered', 100), ('/buckets/reset', MIB), ('/buckets/inert', MIB),
                          ('/types/files/buckets/inherits', 2000000), ('/types/files/buckets/overrides', 1000), ('/types/consistent/buckets/state', LIMIT)):
        expect(base, bucket + ' accepts its limit', 'PUT', '/v1' + bucket + '/keys/limit', 204, bytes(limit))
        expect(base, bucket + ' refuses more', 'PUT', '/v1' + bucket + '/keys/limit', 413, bytes(limit + 1), code='value_too_large')


def try_request_ids(base, kept, restored):
    last = kept['runs'] - 1
    for path, name, first, current in (
        (LARGE + 'text', 'text', content('text', LIMIT), content('text', LIMIT)),
        (LARGE + 'shrunk', 'shrunk', content('shrunk', 2000000), b'small now'),
        (AGED + 'retried', 'retried 0', b'run 0', b'run %d' % last),
        (AGED + 'retried', 'retried %d' % last, b'run %d' % last, b'run %d' % last),
    ):
        expect(base, 'a retry of "%s" is acknowledged' % name, 'PUT', '/v1' + path, 204, first, named(name, 3))
        expect(base, 'a retry of "%s" changes nothing' % name, 'GET', path + '?r=all', 200, text=current)
    expect(base, 'an old id names one write', 'PUT', '/v1' + LARGE + 'text', 422, b'other', named('text', 3), code='request_id_reused')
    if not restored:
        # The key may have forgotten the id by now, but the condition then protects it.
        status = request(base, 'PUT', '/v1' + STATE + 'large', content('state', LIMIT), {**named('state', 2), 'If-None-Match': '*'})[0]
        expect(base, 'a linearizable retry (%d) makes no version' % status, 'HEAD', '/v1' + STATE + 'large', 200, has={'X-Cartwheel-Version': kept['version']})
    if time.time() < kept['recorded'] + 20 * 3600:       # A data type remembers ids for a day. try_aged_values checks the total.
        request(base, 'POST', '/v1' + COUNTERS + 'total', b'1', named('total 0 0', 2))


def try_aged_values(bases, kept):
    """New writes add to the shares of all earlier runs. A node that reused a counter of its vector clock would lose them."""
    for base in bases:
        expect(base, 'an old counter counts', 'POST', '/v1' + COUNTERS + 'total?w=all', 204, b'1')
        expect(base, 'an old map counts', 'POST', '/v1' + MAPS + 'small?w=all', 204, b'{"update":{"a_counter":1,"b_counter":-2}}', JSON)
    total = 3 * kept['runs'] + len(bases)
    expect(bases[0], 'the counter is exact', 'GET', '/v1' + COUNTERS + 'total?r=all', 200, value=total)
    value = parse(request(bases[0], 'GET', '/v1' + MAPS + 'small?r=all')[2]).get('value', {})
    check((value.get('a_counter'), value.get('b_counter')) == (total, -2 * total), 'the map is exact', value)
    expect(bases[0], 'a wide map counts', 'POST', '/v1' + MAPS + 'wide?w=all', 204, b'{"update":{"0_counter":1}}', JSON)
    expect(bases[0], 'the wide map is exact', 'GET', '/v1' + MAPS + 'wide?r=all', 200, value={'%d_counter' % i: kept['runs'] * (i + 1) + (i == 0) for i in range(100)})


def try_contexts(bases, kept):
    """Contexts, cursors and versions belong to the old cluster, so a restored one cannot accept them."""
    base, key = bases[0], '/v1' + AGED + 'plain'

    def holds(what, values):
        document = parse(request(base, 'GET', key + '?format=json&r=all')[2])
        check(sorted(str(value.get('value')) for value in document.get('siblings', [document])) == sorted(values), what, document)

    expect(base, 'the context of the first run is accepted', 'PUT', key + '?w=all', 204, b'stale', {**TEXT, CONTEXT: kept['first_context']})
    holds('that context replaces no later value', ['stale', 'run %d node 2' % (kept['runs'] - 1)])
    for i, node in enumerate(bases):
        expect(node, 'the last context is accepted', 'PUT', key + '?w=all', 204, b'new %d' % i, {**TEXT, CONTEXT: kept['last_context']})
    holds('the last context replaces its value, and no new one', ['stale', *('new %d' % i for i in range(len(bases)))])

    expect(base, 'the context of a set is accepted', 'POST', '/v1' + SETS + 'runs?w=all', 204, json.dumps({'remove_all': ['run 0', 'always'], 'context': kept['set_context']}), JSON)
    expect(base, 'it removes only what it has seen', 'GET', '/v1' + SETS + 'runs?r=all', 200, value=sorted(['always', *('run %d' % i for i in range(1, kept['runs']))]))
    expect(base, 'the context of large siblings is accepted', 'PUT', '/v1' + LARGE + 'two', 204, b'merged', {CONTEXT: kept['context']})
    expect(base, 'it replaces both', 'GET', '/v1' + LARGE + 'two?r=all', 200, text=b'merged')
    expect(base, 'an old ETag resumes a download', 'GET', '/v1' + LARGE + 'text', 206, None, {'Range': 'bytes=7000000-', 'If-Range': kept['etag']}, content('text', LIMIT)[7000000:])
    expect(base, 'an old version matches', 'PUT', '/v1' + STATE + 'large', 204, content('next', 2000000), {'If-Match': kept['version']})
    events, gone = feed(base, 'large', 'since=' + kept['cursor'])
    # The logs keep changes for a year, and the feed must say 410 after that.
    check(gone and time.time() > kept['recorded'] + 360 * 86400 or events.items() >= {'grown': 200, 'deleted': 404, 'old/0': 404}.items(), 'an old cursor continues', (events, gone))


def try_additions(base):
    """The rules that 0.10.0 has added to the API, on new buckets."""
    bucket = '/v1/buckets/rules'
    key = bucket + '/keys/'
    for name in ('a/1', 'a/2', 'ab'):
        expect(base, 'a PUT of %s succeeds' % name, 'PUT', key + name + '?w=all', 204, b'0123456789', TEXT)
    for asked, text, where in (('2-4', b'234', '2-4'), ('8-', b'89', '8-9'), ('-3', b'789', '7-9')):
        expect(base, 'the range %s is served' % asked, 'GET', key + 'ab', 206, None, {'Range': 'bytes=' + asked}, text, {'Content-Range': 'bytes %s/10' % where})
    expect(base, 'a range after the end is refused', 'GET', key + 'ab', 416, None, {'Range': 'bytes=10-'}, has={'Content-Range': 'bytes */10'})
    head, _ = expect(base, 'another If-Range gets everything', 'GET', key + 'ab', 200, None, {'Range': 'bytes=2-4', 'If-Range': '"other"'}, b'0123456789')
    expect(base, 'a large value announces ranges', 'HEAD', '/v1' + LARGE + 'binary', 200, has={'Accept-Ranges': 'bytes'})
    expect(base, 'a 304 has the context', 'GET', key + 'ab', 304, None, {'If-None-Match': head.get('ETag', '')}, has={CONTEXT: True})
    expect(base, 'a read may omit the context', 'GET', key + 'ab?include_context=false', 200, text=b'0123456789', has={CONTEXT: None})
    expect(base, 'so may JSON', 'GET', key + 'ab?include_context=false&format=json', 200, has={'Cache-Control': 'no-store'}, context=None, value='0123456789')
    expect(base, 'no cache keeps a linearizable value', 'GET', '/v1' + STATE + 'aged', 200, has={'Cache-Control': 'no-store'})
    for query in ('confirm=rules', 'prefix=a/', 'confirm=rules&prefix=', 'confirm=rules&prefix=a+b'):
        expect(base, 'a drop with %s is refused' % query, 'DELETE', bucket + '/keys?' + query, 400, code='invalid_parameter')
    expect(base, 'a prefix in the body is refused', 'DELETE', bucket + '?confirm=rules', 400, b'prefix=a/')
    status, _, text = request(base, 'DELETE', bucket + '/keys?prefix=a/&confirm=rules')
    last = parse(text.strip().rpartition(b'\n')[2])
    check((status, last.get('done'), last.get('dropped'), last.get('prefix')) == (200, True, 2, 'a/'), 'a drop by prefix ends', text)
    expect(base, 'it keeps the other keys', 'GET', bucket + '/keys', 200, keys=['ab'])
    expect(base, 'a large data type warns its writer', 'POST', '/v1' + SETS + 'large', 204, b'{"add":"one more"}', JSON, has={'X-Cartwheel-Warning': True})


def without_v1(path):
    """The same resource without /v1, where the slashes of a key must be encoded."""
    for route in ('/keys/', '/datatypes/'):
        if route in path:
            start, _, key = path.partition(route)
            return start + route + key.replace('/', '%2F')
    return path + '?keys=true' * path.endswith('/keys')


def await_settled(base):
    for _ in patience:
        if parse(request(base, 'GET', '/cluster')[2]).get('settled'):
            return
        time.sleep(1)


def main(args):
    bases = [arg for arg in args if not arg.startswith('--')]
    restored = '--restored' in args
    for base in bases:
        await_settled(base)
    if '--record' in args:
        written = json.load(open(os.path.join(HERE, 'make', 'written.json')))
        paths = [form for path in written['paths'] for form in ('/v1' + path, without_v1(path))]
        expected = {'kept': {**written['kept'], 'recorded': int(time.time())}, 'paths': {path: observe(bases[0], path) for path in paths}}
        json.dump(expected, open(os.path.join(HERE, 'expected.json'), 'w'), indent=1)
        return
    expected = json.load(open(os.path.join(HERE, 'expected.json')))
    kept = expected['kept']
    try_ageing(bases[0])
    for base in bases:
        for path, want in expected['paths'].items():
            seen = observe(base, path)
            if restored and want.get('version'):        # a restore may raise a version
                want = {**want, 'version': str(max(int(want['version']), int(seen.get('version') or 0)))}
            check(all(seen.get(name) == value for name, value in want.items()), base + path, (seen, want))
    try_request_ids(bases[0], kept, restored)
    try_aged_values(bases, kept)
    if not restored:
        try_contexts(bases, kept)
    try_limits(bases[0])
    try_additions(bases[0])
    for base in bases:
        _, _, text = request(base, 'GET', '/cluster')
        kinds = {finding['kind'] for finding in parse(text).get('verdict', {}).get('findings') or []}
        check(parse(text).get('ready') and not kinds & {'data_loss', 'not_ready'}, base + ' is ready and reports no data loss', kinds)
    print('%d passed, %d failed' % (sum(results), results.count(False)))
    sys.exit(not all(results))


if __name__ == '__main__':
    main(sys.argv[1:])
