#!/usr/bin/env python3
"""Checks that a cluster started on this fixture shows everything that was stored in it, and that the additions of 0.11.0 work.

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
AGED, FREED, LEGACY = '/buckets/aged/keys/', '/buckets/freed/keys/', '/buckets/likes/counters/'
MAPS, SETS, COUNTERS = ('/types/%s/buckets/aged/datatypes/' % name for name in ('maps', 'sets', 'counters'))
DETAILS = ('value', 'json', 'base64', 'content_type', 'expires', 'meta', 'indexes')
KEPT_HEADERS = ('content-type', 'x-cartwheel-expires', 'x-cartwheel-meta-', 'x-cartwheel-index-', 'x-riak-meta-', 'x-riak-index-')
# The POSTs without a key: the name of the request id, the path, the body, and further headers.
POSTS = (
    ('plain', '/v1/buckets/posted/keys', b'first', {}),
    ('plain', '/v1/buckets/posted/keys', b'same id, other body', {}),
    ('plain', '/v1/buckets/posted/keys', b'first', {'Content-Type': 'Text/HTML; charset=UTF-8'}),
    ('replaced', '/v1/buckets/posted/keys', b'replaced later', {}),
    ('empty', '/v1/buckets/posted/keys', b'', {}),
    ('meta', '/v1/buckets/posted/keys?ttl=25000d', b'{"a":1}', {**JSON, 'X-Cartwheel-Meta-Z': '1', 'X-Cartwheel-Meta-A': '2', 'X-Cartwheel-Index-Age_int': '7'}),
    ('riak', '/buckets/posted/keys', b'\xff\x00', {'X-Riak-Meta-A': '1', 'Link': '</buckets/b/keys/k>; riaktag="t"'}),
    ('set', '/v1/types/sets/buckets/posted/datatypes', b'{"add":"a"}', JSON),
)
# For each data type: the update that has expired, a later update, and the value of that later update alone.
UPDATES = {
    'counters': (b'100', b'1', 1),
    'sets': (b'{"add":"expired"}', b'{"add":"new"}', ['new']),
    'maps': (b'{"update":{"a_counter":100,"b_flag":"enable"}}', b'{"update":{"a_counter":1}}', {'a_counter': 1}),
}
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
    if path.startswith(LEGACY):
        status, _, text = request(base, 'GET', path + '?r=all')
        return {'status': status, 'total': int(text) if status == 200 else None}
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


def is_recent(kept):
    """A tombstone and a data type remember request ids for a day."""
    return time.time() < kept['recorded'] + 20 * 3600


def holds(base, key, what, values):
    document = parse(request(base, 'GET', key + '?format=json&r=all')[2])
    check(sorted(str(value.get('value')) for value in document.get('siblings', [document])) == sorted(values), what, document)


def try_posts(bases, kept):
    """A retried POST gets the key that 0.11.0 has derived from its id, even in a new cluster."""
    for base in bases:
        for (name, path, body, headers), location in zip(POSTS, kept['locations']):
            expect(base, 'a retried POST (%s) keeps its key' % name, 'POST', path, 201, body, {**named('post ' + name, 2), **headers}, has={'Location': location})
    expect(bases[0], 'the retries add no key', 'GET', '/v1/buckets/posted/keys?keys=count', 200, count=len(POSTS) - 1)
    holds(bases[0], kept['locations'][3], 'a retried POST replaces no later value', ['the replacement'])


def try_freed(bases, kept, restored):
    """The tombstone of an expired value recognizes retries, and hides no new value."""
    base = bases[0]
    for name in ('renewed', 'overwritten'):     # These keys have live values, so they are never reaped.
        expect(base, 'a retry of the freed "%s" is acknowledged' % name, 'PUT', '/v1' + FREED + name + '?ttl=3s&w=all', 204, content(name, 1000), named(name, 3))
        holds(base, '/v1' + FREED + name, 'that retry changes nothing', ['alive'])
    if is_recent(kept):
        for path, headers in ((FREED + 'id', named('id', 3)), ('/buckets/round/keys/id', {**TEXT, 'Idempotency-Key': 'round'})):
            expect(base, 'a retry of %s is acknowledged' % path, 'PUT', '/v1' + path + '?ttl=3s&w=all', 204, content('id', 1000), headers)
            expect(base, 'it stays expired', 'GET', '/v1' + path + '?r=all', 404)
    for name, (expired, later, value) in UPDATES.items():
        key = '/v1/types/%s/buckets/freed/datatypes/gone' % name
        if is_recent(kept):
            request(base, 'POST', key + '?ttl=3s&w=all', expired, {**named(name + ' gone', 2), **JSON})
        expect(base, 'a freed value in %s starts again' % name, 'POST', key + '?w=all', 204, later, JSON)
        expect(bases[-1], 'nothing in %s comes back' % name, 'GET', key + '?r=all', 200, value=value)
    for path in (FREED + 'blob', FREED + 'siblings', '/buckets/latest/keys/gone', '/types/consistent/buckets/freed/keys/gone'):
        prefix = '/v1' if path.startswith('/types/consistent/') else ''  # Only Riak's paths have conditions for ordinary keys.
        expect(base, path + ' counts as absent', 'PUT', prefix + path, 204, b'new', {**TEXT, 'If-None-Match': '*'})
        expect(bases[-1], path + ' has only the new value', 'GET', '/v1' + path, 200, text=b'new')
    if not restored:
        expect(base, 'a context from before the expiry is accepted', 'PUT', '/v1' + FREED + 'context?w=all', 204, b'new', {**TEXT, CONTEXT: kept['freed_context']})
        expect(base, 'the tombstone is no conflict', 'GET', FREED + 'context?r=all', 200, text=b'new')


def try_legacy_counters(bases):
    """The second tombstone of a delete cancels the total that the delete has read."""
    for name, total in (('deleted', 0), ('raced', 1), ('restarted', 7)):
        for base in bases:
            expect(base, 'the legacy counter "%s" counts' % name, 'POST', LEGACY + name + '?w=all', 204, b'1')
        seen = observe(bases[0], LEGACY + name)
        check(seen['total'] == total + len(bases), 'the deleted total of "%s" stays away' % name, seen)


def try_aged_values(bases, kept):
    """New writes add to the shares of all earlier runs. A node that reused a counter of its vector clock would lose them."""
    for base in bases:
        expect(base, 'an old counter counts', 'POST', '/v1' + COUNTERS + 'total?w=all', 204, b'1')
        expect(base, 'an old map counts', 'POST', '/v1' + MAPS + 'small?w=all', 204, b'{"update":{"a_counter":1,"b_counter":-2}}', JSON)
    total = 3 * kept['runs'] + len(bases)
    expect(bases[0], 'the counter is exact', 'GET', '/v1' + COUNTERS + 'total?r=all', 200, value=total)
    value = parse(request(bases[0], 'GET', '/v1' + MAPS + 'small?r=all')[2]).get('value', {})
    check((value.get('a_counter'), value.get('b_counter')) == (total, -2 * total), 'the map is exact', value)


def try_contexts(bases, kept):
    """Contexts and cursors belong to the old cluster, so a restored one cannot accept them."""
    base, key = bases[0], '/v1' + AGED + 'plain'
    expect(base, 'the context of the first run is accepted', 'PUT', key + '?w=all', 204, b'stale', {**TEXT, CONTEXT: kept['first_context']})
    holds(base, key, 'that context replaces no later value', ['stale', 'run %d node 2' % (kept['runs'] - 1)])
    for i, node in enumerate(bases):
        expect(node, 'the last context is accepted', 'PUT', key + '?w=all', 204, b'new %d' % i, {**TEXT, CONTEXT: kept['last_context']})
    holds(base, key, 'the last context replaces its value, and no new one', ['stale', *('new %d' % i for i in range(len(bases)))])

    expect(base, 'the context of a set is accepted', 'POST', '/v1' + SETS + 'runs?w=all', 204, json.dumps({'remove_all': ['run 0', 'always'], 'context': kept['set_context']}), JSON)
    expect(base, 'it removes only what it has seen', 'GET', '/v1' + SETS + 'runs?r=all', 200, value=sorted(['always', *('run %d' % i for i in range(1, kept['runs']))]))
    events, gone = feed(base, 'freed', 'since=' + kept['cursor'])
    # The logs keep changes for a year, and the feed must say 410 after that.
    check(gone and time.time() > kept['recorded'] + 360 * 86400 or events.items() >= {'renewed': 200, 'blob': 200}.items(), 'an old cursor continues', (events, gone))

    # The original of n3 has used its ticket, and has written further values. If this copy continued the same actors, the
    # context of those values would cover a new write.
    if 'future_context' in kept:
        key = '/v1' + AGED + 'forked'
        expect(bases[-1], 'the copy of n3 accepts a write', 'PUT', key + '?w=all', 204, b'copy', TEXT)
        expect(base, 'the context of the original is accepted', 'PUT', key + '?w=all', 204, b'original', {**TEXT, CONTEXT: kept['future_context']})
        holds(base, key, 'a used ticket is not used again', ['copy', 'original'])


def try_additions(base):
    """The rules that 0.11.0 has added to the API, on new buckets."""
    bucket = '/v1/buckets/rules'
    key = bucket + '/keys/'
    for name in ('a/1', 'ab'):
        expect(base, 'a PUT of %s succeeds' % name, 'PUT', key + name + '?w=all', 204, b'0123456789', TEXT)
    expect(base, 'an empty If-Match matches nothing', 'GET', key + 'ab', 412, None, {'If-Match': ''})
    expect(base, 'the parameter _ causes no warning', 'GET', key + 'ab?_=1&r=all', 200, text=b'0123456789', has={'X-Cartwheel-Warning': None})
    expect(base, 'a proxy must revalidate a value without /v1', 'GET', '/buckets/rules/keys/ab', 200, has={'Cache-Control': 'no-cache'})
    for path in ('/buckets/rules/keys?keys=true', '/buckets/rules/keys/ab?_=1', '/buckets/rules/props', COUNTERS + 'total', '/readyz'):
        control = request(base, 'GET', path)[1].get('Cache-Control', '')
        check('no-cache' in control or 'no-store' in control, 'no cache reuses ' + path, control)
    expect(base, 'empty JSON is refused', 'PUT', key + 'a/2?w=all', 400, b'', JSON, code='invalid_body')
    expect(base, 'properties are accepted', 'PUT', bucket + '/props', 204, b'{"r":1,"w":"all"}', JSON)
    expect(base, 'a drop takes a prefix', 'DELETE', bucket + '?confirm=rules&prefix=a/', 200)
    expect(base, 'it keeps the other keys', 'GET', bucket + '/keys', 200, keys=['ab'])
    head, _ = expect(base, 'a delete succeeds', 'DELETE', key + 'ab', 204)
    check('replicas=3' in head.get('X-Cartwheel-Receipt', '') or head.get('X-Cartwheel-Warning'), 'it waits for the w of its bucket, or warns', dict(head))
    expect(base, 'a strict backup succeeds', 'GET', '/v1/backup?partition=0&strict=true', 200)
    expect(base, 'it cannot be partial', 'GET', '/v1/backup?partition=0&strict=true&partial=true', 400, code='invalid_parameter')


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
        paths = [form for path in written['paths'] for form in ([path] if path.startswith(LEGACY) else ['/v1' + path, without_v1(path)])]
        expected = {'kept': {**written['kept'], 'recorded': int(time.time())}, 'paths': {path: observe(bases[0], path) for path in paths}}
        json.dump(expected, open(os.path.join(HERE, 'expected.json'), 'w'), indent=1)
        return
    expected = json.load(open(os.path.join(HERE, 'expected.json')))
    kept = expected['kept']
    for base in bases:
        for path, want in expected['paths'].items():
            seen = observe(base, path)
            if restored and want.get('version'):        # a restore may raise a version
                want = {**want, 'version': str(max(int(want['version']), int(seen.get('version') or 0)))}
            check(all(seen.get(name) == value for name, value in want.items()), base + path, (seen, want))
    try_posts(bases, kept)
    try_freed(bases, kept, restored)
    try_legacy_counters(bases)
    try_aged_values(bases, kept)
    if not restored:
        try_contexts(bases, kept)
    try_additions(bases[0])
    for base in bases:
        _, _, text = request(base, 'GET', '/cluster')
        kinds = {finding['kind'] for finding in parse(text).get('verdict', {}).get('findings') or []}
        check(parse(text).get('ready') and not kinds & {'data_loss', 'not_ready'}, base + ' is ready and reports no data loss', kinds)
    print('%d passed, %d failed' % (sum(results), results.count(False)))
    sys.exit(not all(results))


if __name__ == '__main__':
    main(sys.argv[1:])
