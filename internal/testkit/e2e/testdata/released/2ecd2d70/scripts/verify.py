#!/usr/bin/env python3
"""Checks that a cluster started on this fixture shows everything that was stored in it, and that /v1 behaves as in 0.8.0.

    verify.py URL URL URL              a cluster that was started on a copy of data/
    verify.py --restored URL URL URL   a new cluster into which a backup was restored
    verify.py --record URL URL URL     writes expected.json

It compares every path through every node, with and without the prefix /v1. It then tries the contexts, cursors and tokens that
clients may have kept, and the rules of /v1. It compares statuses, codes, fields and headers, but no message for people.
Run it once per copy, because those trials write. Its last line is "N passed, N failed".
"""
import hashlib, http.client, json, os, sys, time, urllib.parse

HERE = os.path.dirname(os.path.abspath(__file__))
JSON, TEXT = {'Content-Type': 'application/json'}, {'Content-Type': 'text/plain'}
CONTEXT = 'X-Cartwheel-Context'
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
    quorum = '' if '/types/consistent/' in path or '/types/pairs/' in path else 'r=all'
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
    status, _, text = request(base, 'GET', path + ('?r=all' if '/datatypes/' in path or '/counters/k' in path else ''))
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
    if 'indexes' in document:
        return {name: index['from'] for name, index in document['indexes'].items()}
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


def try_cursor(base, kept, keys):
    events, gone = feed(base, 'orders', 'since=' + kept['cursor'])
    # The logs keep changes for a year, and the feed must say 410 after that.
    check(gone and time.time() > kept['recorded'] + 360 * 86400 or set(events) >= keys, 'an old cursor continues', (events, gone))


def try_kept(base, kept, restored):
    """What the clients of crashed.tar.xz may have kept."""
    once = '/v1/types/counters/buckets/typed/datatypes/once'
    request(base, 'POST', once, b'7', {**JSON, 'Idempotency-Key': 'fixture-increment'})
    expect(base, 'a retried increment counts once', 'GET', once + '?r=all', 200, value=7)
    for key, name in (('id', {'X-Cartwheel-Request-Id': 'a' * 32, 'X-Cartwheel-Attempt': '2'}), ('key', {'Idempotency-Key': 'fixture-put'})):
        path = '/v1/buckets/retried/keys/' + key
        expect(base, 'a retry with an old %s is acknowledged' % key, 'PUT', path, 204, b'first', {**TEXT, **name})
        expect(base, 'a retry with an old %s does not replace a later write' % key, 'GET', path + '?r=all', 200, text=b'later')
    names = '/v1/types/consistent/buckets/names/keys/'
    expect(base, 'a reserved name stays reserved', 'PUT', names + 'before00', 412, b'x', {'If-None-Match': '*'}, code='precondition_failed', outcome='not-applied')
    head, _ = expect(base, 'a deleted name is free', 'PUT', names + 'deleted', 204, b'y', {'If-None-Match': '*'})
    check(int(head.get('X-Cartwheel-Version', 0)) > kept['deleted_version'], 'a version rises after a delete', dict(head))
    expect(base, 'an old continuation of a query continues', 'GET', '/v1/buckets/orders/index/customer_bin/c3?max_results=2&continuation=' +
           urllib.parse.quote(kept['query_page']), 200, keys=['o024', 'o031'])
    expect(base, 'an old continuation of a list continues', 'GET', '/v1/buckets/orders/keys?prefix=o&limit=2&continuation=' +
           urllib.parse.quote(kept['list_page']), 200, keys=['o002', 'o004'])
    for bucket, n in (('follows', 3), ('pinned', 2), ('single', 1)):
        head, _ = expect(base, 'the bucket %s takes writes' % bucket, 'PUT', '/v1/buckets/%s/keys/later?w=all' % bucket, 204, b'1')
        check({'n=%d' % n, 'primaries=%d' % n} <= set(head.get('X-Cartwheel-Receipt', '').split()), 'the bucket %s has %d replicas' % (bucket, n), dict(head))
    if restored:        # contexts, cursors and tokens belong to the old cluster
        return
    expect(base, 'the changed N holds', 'GET', '/v1/cluster', 200, n=3, settled=True, per_zone=None)
    conflict = '/v1/buckets/conflicts/keys/'
    expect(base, 'an old context is accepted', 'PUT', conflict + 'partition', 204, b'merged', {CONTEXT: kept['context']})
    expect(base, 'an old context replaces its conflict', 'GET', conflict + 'partition?r=all', 200, text=b'merged')
    expect(base, 'an old ETag matches', 'GET', '/v1/buckets/values/keys/json', 304, None, {'If-None-Match': kept['etag']})
    expect(base, 'an old version matches', 'PUT', names + 'before01', 204, b'next', {'If-Match': kept['version']})
    expect(base, 'an old session token is accepted', 'GET', '/v1/buckets/values/keys/session?r=1', 200, None, {'X-Cartwheel-Session': kept['session']}, b'mine')
    try_cursor(base, kept, {'after-cursor', *('missed%d' % i for i in range(6))})


def try_per_zone(base, kept):
    """What the clients of stopped.tar.xz may have kept."""
    expect(base, 'the interrupted change of N has ended', 'GET', '/v1/cluster', 200, n=3, per_zone=True, settled=True)
    head, _ = expect(base, 'a write succeeds', 'PUT', '/v1/buckets/orders/keys/later', 204, b'1')
    check({'scope=local', 'n=3'} <= set(head.get('X-Cartwheel-Receipt', '').split()), 'a write is local', dict(head))
    expect(base, 'a list is local', 'GET', '/v1/buckets/orders/keys?limit=1', 200, has={'X-Cartwheel-Receipt': True})
    expect(base, 'a reserved name stays reserved', 'PUT', '/v1/types/consistent/buckets/names/keys/k0', 412, b'x', {'If-None-Match': '*'})
    try_cursor(base, kept, {'later', *('missed%d' % i for i in range(20))})


def try_v1(bases):
    """The rules of /v1, on new buckets."""
    base, bucket = bases[0], '/v1/buckets/rules'
    key = bucket + '/keys/'
    for i, node in enumerate(bases):
        expect(node, 'a PUT needs no content type', 'PUT', key + 'k', 204, b'%d' % i)
    head, _ = expect(base, 'a second PUT replaces the first', 'GET', key + 'k', 200, text=b'%d' % (len(bases) - 1),
                     has={'Content-Type': 'application/octet-stream', CONTEXT: True, 'ETag': True, 'X-Cartwheel-Receipt': True, 'X-Riak-Vclock': None})
    expect(base, 'Accept hides no value', 'GET', key + 'k', 200, None, {'Accept': 'image/png'}, b'%d' % (len(bases) - 1))
    expect(base, 'a conditional read works', 'GET', key + 'k', 304, None, {'If-None-Match': head.get('ETag', '')})
    expect(base, 'a condition is refused', 'PUT', key + 'k', 400, b'x', {'If-None-Match': '*'}, code='invalid_header')
    for value in (b'"a"', b'"b"'):
        expect(base, 'a PUT with a context succeeds', 'PUT', key + 'k?w=all', 204, value, {**JSON, CONTEXT: head.get(CONTEXT, '')})
    _, conflict = expect(base, 'a conflict is a 409', 'GET', key + 'k', 409, code='conflict', key='k')
    check(sorted(value.get('json') for value in conflict.get('siblings', [])) == ['a', 'b'] and conflict.get('context'), 'a conflict has all values', conflict)
    expect(base, 'a conflict is a 409 with format=json', 'GET', key + 'k?format=json', 409, key='k')
    expect(base, 'a conflict is a 300 without the prefix', 'GET', key[3:] + 'k', 300)
    expect(base, 'resolve merges a conflict', 'GET', key + 'k?resolve=lww', 200, text=b'"b"')
    expect(base, 'a stored write is no error', 'PUT', key + 'k?returnbody=true', 200, b'"c"', {**JSON, CONTEXT: head.get(CONTEXT, '')})
    expect(base, 'a PUT without a context ends a conflict', 'PUT', key + 'k?returnbody=true', 200, b'{"a":1}', JSON, b'{"a":1}')
    expect(base, 'JSON is inline', 'GET', key + 'k?format=json', 200, json={'a': 1}, value=None)
    expect(base, 'inline_json=false gives text', 'GET', key + 'k?format=json&inline_json=false', 200, value='{"a":1}')
    for _ in range(2):
        expect(base, 'a PUT without the prefix succeeds', 'PUT', key[3:] + 'twins?w=all', 204, b'same', TEXT)
    expect(base, 'a PUT without the prefix adds a sibling', 'GET', key[3:] + 'twins', 300)
    expect(base, 'identical siblings are one value', 'GET', key + 'twins', 200, text=b'same')
    for query in ('', '?format=json'):
        expect(base, 'a missing key is a 404', 'GET', key + 'none' + query, 404, code='not_found', key='none')
    expect(base, 'a DELETE succeeds', 'DELETE', key + 'twins', 204)
    expect(base, 'a deleted key says so', 'GET', key + 'twins', 404, has={'X-Cartwheel-Deleted': 'true', CONTEXT: True})
    head, _ = expect(base, 'a POST generates a key', 'POST', '/v1/buckets/generated/keys', 201, b'tea')
    check(head.get('Location', '').startswith('/v1/buckets/generated/keys/'), 'a location has the prefix', dict(head))

    expect(base, 'ttl is a duration, and names ignore case', 'PUT', key + 'a+b?ttl=1h&W=3', 204, 'José'.encode(),
           {**TEXT, 'X-Cartwheel-Meta-Colour': 'red', 'X-Cartwheel-Index-Name_bin': 'José'.encode()})
    expect(base, 'a plus sign is a plus sign', 'GET', key + 'a%2Bb?R=3', 200, has={'X-Cartwheel-Expires': True, 'X-Cartwheel-Meta-Colour': 'red'})
    expect(base, 'a plus sign is a space without the prefix', 'GET', key[3:] + 'a+b', 404)
    expect(base, 'both forms share metadata', 'GET', key[3:] + 'a%2Bb', 200, has={'X-Riak-Meta-Colour': 'red', 'X-Riak-Vclock': True})
    expect(base, 'term_regex matches characters', 'GET', bucket + '/index/name_bin/A/Z?term_regex=%5EJos.%24', 200, keys=['a+b'])
    expect(base, 'a list needs no parameter', 'GET', bucket + '/keys', 200, keys=['a+b', 'k'])
    expect(base, 'a list of buckets needs no parameter', 'GET', '/v1/buckets?prefix=rule', 200, buckets=['rules'])
    expect(base, 'properties need no wrapper', 'PUT', '/v1/buckets/rules-n/props', 204, b'{"n":1,"require_context":true}')
    check(observe(base, '/v1/buckets/rules-n/props').get('n_val') == 1, 'n means n_val')
    expect(base, 'a new key needs no context', 'PUT', '/v1/buckets/rules-n/keys/k', 204, b'1')
    lines = b'{"op":"put","key":"k","json":1}\n{"op":"put","key":"k","json":2}\n{"op":"get","key":"k"}\n{"op":"get","key":"none"}\n'
    status, _, text = request(base, 'POST', '/v1/buckets/rules-batch/batch', lines)
    seen = [(line.get('status'), line.get('json'), line.get('code')) for line in map(parse, text.splitlines())]
    check((status, seen) == (200, [(204, None, None), (204, None, None), (200, 2, None), (404, None, 'not_found')]), 'a batch follows the same rules', text)
    expect(base, 'an update returns its value', 'POST', '/v1/types/counters/buckets/rules/datatypes/k?returnbody=true&ttl=60', 200, b'5', value=5)
    expect(base, 'the root links the API', 'GET', '/v1/', 200, openapi='/v1/openapi.yaml')
    for path in ('/v1/openapi.yaml', '/v1/readyz', '/v1/livez', '/v1/stats', '/v1/metrics', '/v1/cluster/routes', '/v1/types'):
        expect(base, path + ' exists', 'GET', path, 200)

    # The codes are stable. A later version may raise one of the three limits, and that row then needs a larger input.
    new = key + 'never'
    for status, code, method, path, body, headers in (
        (400, 'invalid_parameter', 'PUT', new + '?wq=2', b'x', {}),
        (400, 'invalid_parameter', 'PUT', new + '?w=2&w=3', b'x', {}),
        (400, 'invalid_parameter', 'PUT', new + '?ttl=0', b'x', {}),
        (400, 'invalid_parameter', 'GET', new + '?r=4', None, {}),
        (400, 'invalid_header', 'PUT', new, b'x', {'X-Cartwheel-Contxt': 'a'}),
        (400, 'invalid_context', 'PUT', new, b'x', {CONTEXT: 'corrupt'}),
        (400, 'invalid_properties', 'PUT', bucket + '/props', b'{"alow_mult":false}', JSON),
        (400, 'invalid_operation', 'POST', '/v1/types/counters/buckets/rules/datatypes/k', b'{"add":"a"}', JSON),
        (400, 'unknown_index', 'GET', bucket + '/index/misspelt_bin/x', None, {}),
        (404, 'unknown_type', 'GET', '/v1/types/none/buckets/b/keys/k', None, {}),
        (404, 'unknown_route', 'GET', '/v1/nothing', None, {}),
        (403, 'foreign_origin', 'PUT', new, b'x', {'Origin': 'https://elsewhere.example', 'Sec-Fetch-Site': 'cross-site'}),
        (405, 'method_not_allowed', 'PUT', bucket + '/keys', b'x', {}),
        (409, 'wrong_data_type', 'PUT', '/v1/types/counters/buckets/rules/keys/k', b'x', {}),
        (409, 'feed_off', 'GET', bucket + '/changes?follow=false', None, {}),
        (413, 'value_too_large', 'PUT', new, bytes(2 ** 20 + 1), {}),
        (414, 'name_too_long', 'PUT', key + 'k' * 4097, b'x', {}),
        (428, 'context_required', 'PUT', '/v1/buckets/rules-n/keys/k', b'2', {}),
        (431, 'metadata_too_large', 'PUT', new, b'x', {'X-Cartwheel-Meta-Long': 'x' * 66000}),
        (501, 'not_implemented', 'BREW', new, b'x', {}),
    ):
        expect(base, '%s %.60s is refused with %s' % (method, path, code), method, path, status, body, headers, code=code)
    expect(base, 'a mistake writes nothing', 'GET', new + '?r=all', 404)
    same_id = {'X-Cartwheel-Request-Id': 'b' * 32}
    expect(base, 'a PUT with an id succeeds', 'PUT', key + 'id?w=all', 204, b'1', same_id)
    expect(base, 'an id names one write', 'PUT', key + 'id', 422, b'2', same_id, code='request_id_reused')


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
        paths = [prefix + path + ('?keys=true' if path.endswith('/keys') and not prefix else '') for path in written['paths'] for prefix in ('/v1', '')]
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
    if expected['kept'].get('per_zone'):
        try_per_zone(bases[0], expected['kept'])
    else:
        try_kept(bases[0], expected['kept'], restored)
        try_v1(bases)
    for base in bases:      # A misread commits.json or removed.json would raise a false alarm.
        _, _, text = request(base, 'GET', '/cluster')
        kinds = {finding['kind'] for finding in parse(text).get('verdict', {}).get('findings') or []}
        check(parse(text).get('ready') and not kinds & {'data_loss', 'not_ready'}, base + ' is ready and reports no data loss', kinds)
    print('%d passed, %d failed' % (sum(results), results.count(False)))
    sys.exit(not all(results))


if __name__ == '__main__':
    main(sys.argv[1:])
