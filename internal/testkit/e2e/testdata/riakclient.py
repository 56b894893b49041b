"""Imitates Riak's official Python client against a cluster, using only the standard library.

    python3 riakclient.py HOST:PORT

The script reproduces these habits of the client:

- It stores a context as decoded bytes, and encodes it again for the next write.
- It sends a whole request before it reads the response.
- It parses siblings with the email parser.
- It splits streamed lists at their closing braces.
- It uses one connection for all requests, even after an error.

The last line of the output is "N passed, N failed".
"""
import base64
import email
import http.client
import json
import re
import sys
from urllib.parse import quote_plus

ACCEPT = 'multipart/mixed, application/json, */*;q=0.5'
passed = failed = 0


def check(what, got, want):
    global passed, failed
    if got == want:
        passed += 1
    else:
        failed += 1
        print('%s: got %.300r, want %.300r' % (what, got, want))


class Riak:
    def __init__(self, address):
        self.connection = http.client.HTTPConnection(address, timeout=60)
        self.connection.connect()
        self.socket = self.connection.sock
        resources = json.loads(self.request('GET', '/')[2])
        check('resources', {name: resources.get('riak_kv_wm_' + name) for name in ('buckets', 'bucket_type', 'counter')},
              {'buckets': '/buckets', 'bucket_type': '/types', 'counter': '/buckets'})
        check('version', json.loads(self.request('GET', '/stats')[2])['riak_kv_version'] >= '2', True)

    def request(self, method, path, body=None, **headers):
        headers = {'Accept': ACCEPT, 'X-Riak-ClientId': 'cHlfYWJj', **{k.replace('_', '-'): v for k, v in headers.items()}}
        self.connection.request(method, path, body, headers)
        response = self.connection.getresponse()
        warning = response.headers.get('X-Cartwheel-Warning')
        if warning:
            check('warning about %s %s' % (method, path), warning, None)
        return response.status, response.headers, response.read()


class Object:
    """A key with its values and its decoded context."""

    def __init__(self, riak, bucket, key):
        self.riak, self.path = riak, '/buckets/%s/keys/%s' % (quote_plus(bucket), quote_plus(key))
        self.context, self.values = None, []

    def load_response(self, status, headers, body):
        if 'X-Riak-Vclock' in headers:
            self.context = base64.b64decode(headers['X-Riak-Vclock'])
        self.values = []
        if status == 300:
            boundary = re.escape(headers.get_param('boundary'))
            parts = re.split('\r?\n--%s(?:--)?\r?\n' % boundary, body.decode())[1:-1]
            self.values = sorted(email.message_from_string(part).get_payload() for part in parts)
        elif status != 404:
            self.values = [body.decode()]
        return status

    def get(self):
        return self.load_response(*self.riak.request('GET', self.path + '?r=quorum'))

    def context_header(self):
        return {'X_Riak_Vclock': base64.b64encode(self.context).decode()} if self.context else {}

    def put(self, value, **headers):
        return self.load_response(*self.riak.request('PUT', self.path + '?returnbody=true', value.encode(),
                                                     Content_Type='text/plain; charset="utf-8"', **self.context_header(), **headers))

    def delete(self):
        return self.riak.request('DELETE', self.path, **self.context_header())[0]


def parse_stream(body, noun):
    names = []
    for piece in body.decode().split('}')[:-1]:
        names += json.loads(piece + '}')[noun]
    return sorted(names)


def main(address):
    riak = Riak(address)
    check('ping', riak.request('GET', '/ping')[2], b'OK')

    keys = ['key %d/%s' % (n, 'x' * (n % 7)) for n in range(50)]
    for key in keys:  # The keys give contexts of many different lengths.
        o = Object(riak, 'carts', key)
        check('write ' + key, (o.put('1'), o.values), (200, ['1']))
        check('write again ' + key, (o.put('2'), o.values), (200, ['2']))
        check('read ' + key, (o.get(), o.values), (200, ['2']))
    check('keys', sorted(json.loads(riak.request('GET', '/buckets/carts/keys?keys=true&props=false')[2])['keys']), sorted(keys))
    check('stream of keys', parse_stream(riak.request('GET', '/buckets/carts/keys?keys=stream&props=false')[2], 'keys'), sorted(keys))
    check('buckets', parse_stream(riak.request('GET', '/buckets?buckets=stream')[2], 'buckets'), ['carts'])

    one, other = Object(riak, 'carts', 'anna'), Object(riak, 'carts', 'anna')
    check('a first value', one.put('milk'), 200)
    check('a sibling', (other.put('bread'), other.values), (300, ['bread', 'milk']))
    check('siblings', (one.get(), one.values), (300, ['bread', 'milk']))
    check('resolve the siblings', (one.put('bread and milk'), one.values), (200, ['bread and milk']))
    check('create an existing key', one.put('x', If_None_Match='*'), 412)
    check('delete', one.delete(), 204)
    check('deleted', (one.get(), one.values, one.context is not None), (404, [], True))
    check('write after the delete', (one.put('eggs'), one.values), (200, ['eggs']))

    check('too long', riak.request('PUT', one.path, b'x' * (16 << 20), Content_Type='a/b')[0], 413)
    check('unchanged by the rejected write', (one.get(), one.values), (200, ['eggs']))

    path = '/buckets/carts/props'
    props = json.loads(riak.request('GET', path)[2])['props']
    check('properties', (props['name'], props['n_val'], list(props['chash_keyfun'])), ('carts', 3, ['mod', 'fun']))
    props['r'] = 1
    check('properties sent back', riak.request('PUT', path, json.dumps({'props': props}), Content_Type='application/json')[0], 204)
    check('changed', json.loads(riak.request('GET', path)[2])['props'], props)
    check('reset the properties', riak.request('DELETE', path, Content_Type='application/json')[0], 204)

    riak.connection.request('PUT', '/buckets/carts/keys/aged', 'v', {'Content-Type': 'text/plain', 'X-Riak-Index-age_int': '3'})
    stored = riak.connection.getresponse()
    check('indexed value', (stored.status, stored.read()), (204, b''))
    check('index query', json.loads(riak.request('GET', '/buckets/carts/index/age_int/3')[2]), {'keys': ['aged']})
    check('one connection for everything', riak.connection.sock is riak.socket, True)


if __name__ == '__main__':
    main(sys.argv[1])
    print('%d passed, %d failed' % (passed, failed))
    sys.exit(failed > 0)
