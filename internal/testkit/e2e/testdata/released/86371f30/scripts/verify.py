#!/usr/bin/env python3
"""Checks that a cluster started on this fixture shows everything that was stored in it, and that the additions of 0.9.0 work.

    verify.py URL URL URL              a cluster that was started on a copy of data/
    verify.py --restored URL URL URL   a new cluster into which a backup was restored
    verify.py --record URL URL URL     writes expected.json

It compares every path through every node, with and without the prefix /v1. It then tries the contexts, cursors and request ids that
clients may have kept, and the new rules of the API. It compares statuses, codes, fields and headers, but no message for people.
Run it once per copy, because those trials write. Its last line is "N passed, N failed".
"""
import hashlib, http.client, json, os, sys, time, urllib.parse

HERE = os.path.dirname(os.path.abspath(__file__))
JSON, TEXT = {'Content-Type': 'application/json'}, {'Content-Type': 'text/plain'}
CONTEXT, ID, ATTEMPT = 'X-Cartwheel-Context', 'X-Cartwheel-Request-Id', 'X-Cartwheel-Attempt'
UUID = '0f8fad5b-d9cb-469f-a165-70867728950e'
DETAILS = ('value', 'json', 'base64', 'content_type', 'expires', 'meta', 'indexes')
KEPT_HEADERS = ('content-type', 'x-cartwheel-expires', 'x-cartwheel-meta-', 'x-cartwheel-index-', 'x-riak-meta-', 'x-riak-index-')
results = []


def request(base, method, path, body=None, headers=None):
    """Sends a request, and repeats a GET while the node responds with 503."""
    url = urllib.parse.urlsplit(base)
    for _ in range(90):
        connection = http.client.HTTPConnection(url.hostname, url.port, timeout=60)
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        text = response.read()
        connection.close()
        if response.status != 503 or method != 'GET':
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
          and all(isinstance(document, dict) and document.get(name) == value for name, value in fields.items()), what, (seen, raw, dict(head)))
    if status >= 400 and path.startswith('/v1/') and method != 'HEAD':
        check(head.get_content_type() == 'application/json' and document.get('status') == status and document.get('error'), what + ', as JSON', raw)
    return head, document


def feed(base, bucket, query):
    status, _, text = request(base, 'GET', '/v1/buckets/%s/changes?follow=false&%s' % (bucket, query))
    lines = [json.loads(line) for line in text.splitlines()]
    return {line['key']: line['status'] for line in lines if 'key' in line}, status == 410 or any(line.get('status') == 410 for line in lines)


def try_cursor(base, kept, statuses):
    events, gone = feed(base, 'config', 'since=' + kept['cursor'])
    # The logs keep changes for a year, and the feed must say 410 after that.
    check(gone and time.time() > kept['recorded'] + 360 * 86400 or events.items() >= statuses.items(), 'an old cursor continues', (events, gone))


def try_kept(base, kept, restored):
    """What the clients of this cluster may have kept."""
    for key, value in (('current', b'first'), ('replaced', b'later'), ('numbered', b'later'), ('expiring', b'later')):
        path = '/v1/buckets/retried/keys/' + key
        for name in (UUID, UUID.upper(), UUID.replace('-', '')):
            expect(base, 'a retry of %s is acknowledged' % key, 'PUT', path + '?ttl=25000d' * (key == 'expiring'), 204, b'first', {**TEXT, ID: name, ATTEMPT: '3'})
            expect(base, 'a retry of %s changes nothing' % key, 'GET', path[3:] + '?r=all', 200, text=value)
    expect(base, 'an old UUID names one write', 'PUT', '/v1/buckets/retried/keys/current', 422, b'other', {**TEXT, ID: UUID}, code='request_id_reused')
    names = '/v1/types/consistent/buckets/names/keys/'
    expect(base, 'a restored name stays reserved', 'PUT', names + 'users/kept0', 412, b'x', {'If-None-Match': '*'}, code='precondition_failed')
    expect(base, 'a restored tombstone is no value', 'PUT', names + 'users/deleted0', 412, b'x', {'If-Match': '*'}, code='precondition_failed')
    for key in ('users/deleted1', 'brief/0'):
        head, _ = expect(base, 'the name %s is free' % key, 'PUT', names + key, 204, b'y', {'If-None-Match': '*'})
        check(int(head.get('X-Cartwheel-Version', 0)) > kept['versions'][key], 'the version of %s rises' % key, dict(head))
    for path, name, rest in (('/v1/buckets/config/keys?prefix=app/&', 'keys', ['app/db/port', 'app/old']), ('/v1/buckets?', 'buckets', ['retried', 'single'])):
        expect(base, 'an old continuation of %s continues' % name, 'GET', path + 'limit=2&continuation=' + urllib.parse.quote(kept[name + '_page']), 200, **{name: rest})
    if restored:        # contexts, cursors and versions belong to the old cluster
        return
    conflict = '/v1/buckets/large/keys/mib/conflict'
    expect(base, 'an old context is accepted', 'PUT', conflict, 204, b'merged', {CONTEXT: kept['context']})
    expect(base, 'an old context replaces its conflict', 'GET', conflict + '?r=all', 200, text=b'merged')
    expect(base, 'an old version matches', 'PUT', names + 'users/kept1', 204, b'next', {'If-Match': kept['version']})
    try_cursor(base, kept, {'app/old/again': 200, **{'%s/%d' % (name, i): status for name, status in (('app/old', 404), ('late', 404), ('missed', 200)) for i in range(4)}})


def try_additions(base):
    """The rules that 0.9.0 has added to the API, on new buckets."""
    bucket = '/v1/buckets/rules'
    key = bucket + '/keys/'
    for name in ('a/b/c', 'a/b', 'ab', 'dir', 'x%2F%2Fy'):
        expect(base, 'a PUT of %s succeeds' % name, 'PUT', key + name + '?w=all', 204, name.encode())
    expect(base, 'a key is the rest of the path', 'GET', bucket + '/keys', 200, keys=['a/b', 'a/b/c', 'ab', 'dir', 'x//y'])
    expect(base, 'a slash may be encoded', 'GET', key + 'a%2Fb/c', 200, text=b'a/b/c')
    for name in ('a//b', 'a/./b', 'a/../b', 'a/b/'):
        expect(base, name + ' is refused', 'PUT', key + name, 400, b'x', code='invalid_path')
    for path in (key + 'ab', key + 'none', bucket + '/keys'):
        head = request(base, 'GET', path)[1]
        check(any(word in head.get('Cache-Control', '') for word in ('no-cache', 'no-store')), 'no cache may reuse ' + path, dict(head))
    for query in ('prefix=a/', 'confirm=rules&prefix=', 'confirm=rules&prefx=a/'):
        expect(base, 'a drop with %s is refused' % query, 'DELETE', bucket + '?' + query, 400, code='invalid_parameter')
    status, _, text = request(base, 'DELETE', bucket + '?confirm=rules&prefix=a/')
    last = parse(text.strip().rpartition(b'\n')[2])
    check((status, last.get('done'), last.get('dropped')) == (200, True, 2), 'a drop by prefix ends', text)
    expect(base, 'a drop by prefix keeps the other keys', 'GET', bucket + '/keys', 200, keys=['ab', 'dir', 'x//y'])
    counters = '/v1/types/counters/buckets/rules/'
    expect(base, 'an update takes a UUID', 'POST', counters + 'datatypes/a/b?w=all', 204, b'5', {ID: UUID})
    expect(base, 'a batch takes a UUID', 'POST', counters + 'batch', 200, json.dumps({'op': 'update', 'key': 'a/b', 'update': 5, 'request_id': UUID}), error=None)
    expect(base, 'both count once', 'GET', counters + 'datatypes/a/b?r=all', 200, value=5)
    expect(base, 'a value may have 1 MiB', 'PUT', key + 'mib', 204, bytes(2 ** 20))
    expect(base, 'a batch without the prefix has codes', 'POST', bucket[3:] + '/batch', 200, b'{"op":"get","key":"none"}', {'Content-Type': 'application/x-ndjson'}, code='not_found')
    for status, code, method, path, headers in (
        (404, 'not_found', 'GET', key[3:] + 'none', {}),
        (404, 'unknown_type', 'GET', '/types/none/buckets/b/keys/k', {}),
        (404, 'unknown_route', 'GET', '/nothing', {}),
        (400, 'invalid_parameter', 'GET', key[3:] + 'ab?r=4', {}),
        (400, 'invalid_context', 'PUT', key[3:] + 'ab', {'X-Riak-Vclock': 'corrupt'}),
        (400, 'invalid_cursor', 'GET', '/buckets/config/changes?follow=false&since=corrupt', {}),
        (409, 'wrong_data_type', 'PUT', counters[3:] + 'keys/k', {}),
        (412, 'precondition_failed', 'PUT', key[3:] + 'ab', {'If-None-Match': '*'}),
    ):
        expect(base, '%s has the code %s' % (path, code), method, path, status, b'x' if method == 'PUT' else None, {**TEXT, **headers}, has={'X-Cartwheel-Error-Code': code})


def without_v1(path):
    """The same resource without /v1, where the slashes of a key must be encoded."""
    for route in ('/keys/', '/datatypes/'):
        if route in path:
            start, _, key = path.partition(route)
            return start + route + key.replace('/', '%2F')
    return path + '?keys=true' * path.endswith('/keys')


def await_settled(base):
    for _ in range(150):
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
    for base in bases:
        for path, want in expected['paths'].items():
            seen = observe(base, path)
            if restored and want.get('version'):        # a restore may raise a version
                want = {**want, 'version': str(max(int(want['version']), int(seen.get('version') or 0)))}
            check(all(seen.get(name) == value for name, value in want.items()), base + path, (seen, want))
    try_kept(bases[0], expected['kept'], restored)
    try_additions(bases[0])
    for base in bases:      # A misread LAST-COMMIT marker or commits.json would raise a false alarm.
        _, _, text = request(base, 'GET', '/cluster')
        kinds = {finding['kind'] for finding in parse(text).get('verdict', {}).get('findings') or []}
        check(parse(text).get('ready') and not kinds & {'data_loss', 'not_ready'}, base + ' is ready and reports no data loss', kinds)
    print('%d passed, %d failed' % (sum(results), results.count(False)))
    sys.exit(not all(results))


if __name__ == '__main__':
    main(sys.argv[1:])
