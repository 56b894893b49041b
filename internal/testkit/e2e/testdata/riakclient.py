"""Uses a cluster as Riak's official Python client does, with nothing but the standard library.

    python3 riakclient.py HOST:PORT

What matters is how it reads answers: it keeps the bytes of a context, not the text; sends a request to its end
before it looks for an answer; finds siblings with the parser for mail; cuts lists at their braces; and uses one
connection for everything, errors included. It prints "N passed, N failed".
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
              {'buckets': '/buckets', 'bucket_type': '/types', 'counter': None})
        check('version', json.loads(self.request('GET', '/stats')[2])['riak_kv_version'] >= '2', True)

    def request(self, method, path, body=None, **headers):
        headers = {'Accept': ACCEPT, 'X-Riak-ClientId': 'cHlfYWJj', **{k.replace('_', '-'): v for k, v in headers.items()}}
        self.connection.request(method, path, body, headers)
        answer = self.connection.getresponse()
        if 'X-Cartwheel-Warning' in answer.headers:
            check('warning about %s %s' % (method, path), answer.headers['X-Cartwheel-Warning'], None)
        return answer.status, answer.headers, answer.read()


class Object:
    """A key with its values, and the context in bytes."""

    def __init__(self, riak, bucket, key):
        self.riak, self.path = riak, '/buckets/%s/keys/%s' % (quote_plus(bucket), quote_plus(key))
        self.context, self.values = None, []

    def understand(self, status, headers, body):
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
        return self.understand(*self.riak.request('GET', self.path + '?r=quorum'))

    def sent(self):
        return {'X_Riak_Vclock': base64.b64encode(self.context).decode()} if self.context else {}

    def put(self, value, **headers):
        return self.understand(*self.riak.request('PUT', self.path + '?returnbody=true', value.encode(),
                                                  Content_Type='text/plain; charset="utf-8"', **self.sent(), **headers))

    def delete(self):
        return self.riak.request('DELETE', self.path, **self.sent())[0]


def listed(body, noun):
    names = []
    for piece in body.decode().split('}')[:-1]:
        names += json.loads(piece + '}')[noun]
    return sorted(names)


def main(address):
    riak = Riak(address)
    check('ping', riak.request('GET', '/ping')[2], b'OK')

    keys = ['key %d/%s' % (n, 'x' * (n % 7)) for n in range(50)]
    for key in keys:  # contexts of many lengths
        o = Object(riak, 'carts', key)
        check('write ' + key, (o.put('1'), o.values), (200, ['1']))
        check('write again ' + key, (o.put('2'), o.values), (200, ['2']))
        check('read ' + key, (o.get(), o.values), (200, ['2']))
    check('keys', sorted(json.loads(riak.request('GET', '/buckets/carts/keys?keys=true&props=false')[2])['keys']), sorted(keys))
    check('stream of keys', listed(riak.request('GET', '/buckets/carts/keys?keys=stream&props=false')[2], 'keys'), sorted(keys))
    check('buckets', listed(riak.request('GET', '/buckets?buckets=stream')[2], 'buckets'), ['carts'])

    one, other = Object(riak, 'carts', 'anna'), Object(riak, 'carts', 'anna')
    check('a first value', one.put('milk'), 200)
    check('a sibling', (other.put('bread'), other.values), (300, ['bread', 'milk']))
    check('siblings', (one.get(), one.values), (300, ['bread', 'milk']))
    check('one value of them', (one.put('bread and milk'), one.values), (200, ['bread and milk']))
    check('no second creation', one.put('x', If_None_Match='*'), 412)
    check('delete', one.delete(), 204)
    check('deleted', (one.get(), one.values, one.context is not None), (404, [], True))
    check('a value after it', (one.put('eggs'), one.values), (200, ['eggs']))

    check('too long', riak.request('PUT', one.path, b'x' * (16 << 20), Content_Type='a/b')[0], 413)
    check('as it was', (one.get(), one.values), (200, ['eggs']))

    path = '/buckets/carts/props'
    props = json.loads(riak.request('GET', path)[2])['props']
    check('properties', (props['name'], props['n_val'], list(props['chash_keyfun'])), ('carts', 3, ['mod', 'fun']))
    props['r'] = 1
    check('properties sent back', riak.request('PUT', path, json.dumps({'props': props}), Content_Type='application/json')[0], 204)
    check('changed', json.loads(riak.request('GET', path)[2])['props'], props)
    check('put back', riak.request('DELETE', path, Content_Type='application/json')[0], 204)

    check('index query', riak.request('GET', '/buckets/carts/index/age_int/3')[0], 501)
    check('one connection for everything', riak.connection.sock is riak.socket, True)


if __name__ == '__main__':
    main(sys.argv[1])
    print('%d passed, %d failed' % (passed, failed))
    sys.exit(failed > 0)
