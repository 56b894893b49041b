openapi: 3.1.0
info:
  title: Cartwheel
  version: "1"
  summary: A Dynamo-style key-value store with the HTTP conventions of Riak KV.
  description: |
    This is the Riak-compatible API, in which a second PUT without a context adds a sibling. New programs should use the
    API on /v1 paths. Generate their clients from httpapi/openapi-v1.yaml, which every node serves at /v1/openapi.yaml.

    You can send any request to any node. That node coordinates the request with the replicas of the key.

    A path is first split at its slashes, and each segment is then percent-decoded once. A plus sign is decoded as a
    space, and empty segments are ignored. The names of bucket types, buckets and keys may contain any bytes. Together,
    the three names are limited to 4096 bytes.

    These errors can occur on any path. A method that is not listed for the path returns 405 with an `Allow` header, and
    an unknown method such as PATCH returns 501. An unknown path returns 404, or 501 if it belongs to a Riak feature
    that Cartwheel lacks (MapReduce, link walking and search). A write from a web
    page on another host returns 403, and a `Host` name that the node does not allow returns 421. Headers larger than
    256 KiB return 431. An internal error returns 500. A node that is overloaded, starting or shutting down returns 503
    with `Retry-After`. If a request has several problems, the response reports the first problem that the node finds.

    Every error is JSON if `Accept` ranks `application/json` above both `text/plain` and `multipart/mixed`. The message is
    in the field `error`, except that invalid bucket properties have one field each. Outside `/v1`, the header
    `X-Cartwheel-Error-Code` has the code of an error. docs/reference/errors-and-limits.md lists the codes.

    A node that requires tokens returns 401 with `WWW-Authenticate` if the request has no valid token. It returns 403 if
    the token's role or buckets do not allow the request, and 426 if the token was sent without TLS. Operations with an
    empty `security` list need no token. A client that exceeds its rate limit receives 429 with `Retry-After`.
    docs/operate/security.md lists the role that each operation requires.

    Any response can have `X-Cartwheel-Warning`. This header names a probable mistake, such as an unknown query parameter or a
    missing index, or says that the properties in a backup may be outdated.
    The header never changes the status or the body. A response with `X-Cartwheel-Isolated: true` comes from the
    metadata of a node that does not reach a majority of the members, so a client should prefer the response of another node.

    In a consistent bucket type, such as the built-in type `consistent`, each key is linearizable and has one value with a
    version. Conditional headers and the context are then an atomic compare-and-set on that version, and quorum parameters
    have no effect. In any other bucket, two concurrent writes can both pass a condition.
    docs/develop/linearizable.md has the rules.

    Object metadata is sent in headers whose names the client chooses: `X-Riak-Meta-NAME` (returned in lower case),
    `X-Riak-Index-NAME_bin` and `X-Riak-Index-NAME_int`. A HEAD request returns the same headers as GET.
  license: {name: Apache 2.0, identifier: Apache-2.0}
servers:
  - {url: "http://127.0.0.1:8098", description: The first node of the cluster that `make run` starts.}
security:
  - {}
  - bearer: []
  - basic: []
  - certificate: []
tags:
  - {name: objects, description: "Read, write and delete objects."}
  - {name: data types, description: "Read and update counters, sets, maps and HyperLogLog sketches."}
  - {name: lists, description: List keys and buckets.}
  - {name: indexes, description: Find keys through secondary indexes.}
  - {name: batches, description: Run many operations in one request.}
  - {name: changes, description: Follow the changes of a bucket.}
  - {name: properties, description: Read and change the properties of buckets and bucket types.}
  - {name: old paths, description: Access buckets of the type `default` through the paths of Riak 0.x.}
  - {name: node, description: Inspect and administer the node and its cluster.}

paths:
  /buckets/{bucket}/keys/{key}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/key"}
    get:
      operationId: getObject
      tags: [objects]
      summary: Read an object.
      parameters: &read
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/resolve"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/vtag"}
        - {$ref: "#/components/parameters/format"}
        - {$ref: "#/components/parameters/inline_json"}
        - {$ref: "#/components/parameters/include_sketch"}
        - {$ref: "#/components/parameters/ifMatch"}
        - {$ref: "#/components/parameters/ifNoneMatch"}
        - {$ref: "#/components/parameters/ifModifiedSince"}
        - {$ref: "#/components/parameters/ifUnmodifiedSince"}
        - {$ref: "#/components/parameters/acceptEncoding"}
      responses: &readAnswers
        "200": {$ref: "#/components/responses/Value"}
        "300": {$ref: "#/components/responses/Siblings"}
        "304": {$ref: "#/components/responses/NotModified"}
        "400": {$ref: "#/components/responses/Refused"}
        "404": {$ref: "#/components/responses/NotFound"}
        "406": {$ref: "#/components/responses/NotAcceptable"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "414": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}
    head:
      operationId: headObject
      tags: [objects]
      summary: Read the headers of an object.
      parameters: *read
      responses: *readAnswers
    put:
      operationId: putObject
      tags: [objects]
      summary: Store a value.
      parameters: &put
        - {$ref: "#/components/parameters/w"}
        - {$ref: "#/components/parameters/dw"}
        - {$ref: "#/components/parameters/pw"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/resolve"}
        - {$ref: "#/components/parameters/sync_on_write"}
        - {$ref: "#/components/parameters/asis"}
        - {$ref: "#/components/parameters/returnbody"}
        - {$ref: "#/components/parameters/format"}
        - {$ref: "#/components/parameters/inline_json"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/context"}
        - {$ref: "#/components/parameters/requestId"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/contentEncoding"}
        - {$ref: "#/components/parameters/expires"}
        - {$ref: "#/components/parameters/contentMD5"}
        - {$ref: "#/components/parameters/link"}
        - {$ref: "#/components/parameters/ifMatch"}
        - {$ref: "#/components/parameters/ifNoneMatch"}
        - {$ref: "#/components/parameters/ifUnmodifiedSince"}
        - {$ref: "#/components/parameters/ifNotModified"}
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: &putAnswers
        "200": {$ref: "#/components/responses/Value"}
        "204": {$ref: "#/components/responses/Stored"}
        "300": {$ref: "#/components/responses/Siblings"}
        "400": {$ref: "#/components/responses/Refused"}
        "408": {$ref: "#/components/responses/Refused"}
        "409": {$ref: "#/components/responses/ConditionFailed"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/Refused"}
        "414": {$ref: "#/components/responses/Refused"}
        "415": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "428": {$ref: "#/components/responses/ContextRequired"}
        "431": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}
    post:
      operationId: postObject
      tags: [objects]
      summary: Store a value (same as PUT).
      description: The only difference from PUT is that POST ignores `X-Riak-If-Not-Modified`.
      parameters: *put
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *putAnswers
    delete:
      operationId: deleteObject
      tags: [objects]
      summary: Delete an object by writing a tombstone.
      parameters: &delete
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/w"}
        - {$ref: "#/components/parameters/dw"}
        - {$ref: "#/components/parameters/pw"}
        - {$ref: "#/components/parameters/rw"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/context"}
        - {$ref: "#/components/parameters/requestId"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/ifMatch"}
        - {$ref: "#/components/parameters/ifNoneMatch"}
        - {$ref: "#/components/parameters/ifUnmodifiedSince"}
      responses: &deleteAnswers
        "204": {$ref: "#/components/responses/Deleted"}
        "400": {$ref: "#/components/responses/Refused"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/ConditionFailed"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "414": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}

  /types/{type}/buckets/{bucket}/keys/{key}:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/key"}
    get: {operationId: getTypedObject, tags: [objects], summary: Read an object in a typed bucket., parameters: *read, responses: *readAnswers}
    head: {operationId: headTypedObject, tags: [objects], summary: Read the headers of an object in a typed bucket., parameters: *read, responses: *readAnswers}
    put:
      operationId: putTypedObject
      tags: [objects]
      summary: Store a value in a typed bucket.
      parameters: *put
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: &typedPutAnswers
        "200": {$ref: "#/components/responses/Value"}
        "204": {$ref: "#/components/responses/Stored"}
        "300": {$ref: "#/components/responses/Siblings"}
        "400": {$ref: "#/components/responses/Refused"}
        "404": {$ref: "#/components/responses/UnknownType"}
        "408": {$ref: "#/components/responses/Refused"}
        "409": {$ref: "#/components/responses/ConditionFailed"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/Refused"}
        "414": {$ref: "#/components/responses/Refused"}
        "415": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "428": {$ref: "#/components/responses/ContextRequired"}
        "431": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}
    post:
      operationId: postTypedObject
      tags: [objects]
      summary: Store a value in a typed bucket (same as PUT).
      parameters: *put
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *typedPutAnswers
    delete:
      operationId: deleteTypedObject
      tags: [objects]
      summary: Delete an object in a typed bucket.
      parameters: *delete
      responses:
        "204": {$ref: "#/components/responses/Deleted"}
        "400": {$ref: "#/components/responses/Refused"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/ConditionFailed"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "414": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}

  /riak/{bucket}/{key}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/key"}
    get: {operationId: getOldObject, tags: [old paths], summary: Read an object., parameters: *read, responses: *readAnswers}
    head: {operationId: headOldObject, tags: [old paths], summary: Read the headers of an object., parameters: *read, responses: *readAnswers}
    put:
      operationId: putOldObject
      tags: [old paths]
      summary: Store a value.
      parameters: *put
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *putAnswers
    post:
      operationId: postOldObject
      tags: [old paths]
      summary: Store a value (same as PUT).
      parameters: *put
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *putAnswers
    delete: {operationId: deleteOldObject, tags: [old paths], summary: Delete an object., parameters: *delete, responses: *deleteAnswers}

  /buckets/{bucket}/keys:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: listKeys
      tags: [lists]
      summary: List or count the keys of a bucket.
      description: |
        Without the `keys` parameter, the response is an empty JSON object. A list that could miss writes returns 503 unless it has
        `partial=true`. Its code is `may_miss_writes` if half of each partition's owners can be read. The read quorums need `values=true`.
      parameters: &keyList
        - {$ref: "#/components/parameters/keys"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/continuation"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/scope"}
        - {$ref: "#/components/parameters/values"}
        - {$ref: "#/components/parameters/resolve"}
        - {$ref: "#/components/parameters/include_sketch"}
        - {$ref: "#/components/parameters/inline_json"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/partial"}
        - {$ref: "#/components/parameters/listTimeout"}
      responses: &listAnswers
        "200": {$ref: "#/components/responses/Names"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headKeys, tags: [lists], summary: Get the headers of a key list without listing any keys., parameters: *keyList, responses: *listAnswers}
    delete:
      operationId: dropPrefix
      tags: [objects]
      summary: Delete the keys with a prefix.
      description: |
        This request works like a DELETE of the bucket, and needs the same permission, but it returns 400 if the prefix is
        missing or empty, or if the request has a body. It is complete only if the last line of the response has `done`.
      parameters: &dropPrefix
        - {name: prefix, in: query, required: true, description: "The start of the keys. An unescaped `+` returns 400, so encode a space as `%20`.", schema: {type: string, minLength: 1, maxLength: 4096}}
        - &dropBefore {name: before, in: query, description: Keys that were written after this time are kept. The default is the current time., schema: {type: string, format: date-time}}
        - &dropConfirm {name: confirm, in: query, required: true, description: "The name of the bucket, repeated as a confirmation.", schema: {type: string}}
        - &dropPartial {name: partial, in: query, description: "Delete the keys that can be listed instead of failing if the list could miss writes. Such a drop ends with `partial`.", schema: {type: boolean}}
      responses:
        "200": {$ref: "#/components/responses/Drop"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    post:
      operationId: storeObject
      tags: [objects]
      summary: Store a value under a key that the node generates.
      parameters: &store
        - {$ref: "#/components/parameters/w"}
        - {$ref: "#/components/parameters/dw"}
        - {$ref: "#/components/parameters/pw"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/resolve"}
        - {$ref: "#/components/parameters/sync_on_write"}
        - {$ref: "#/components/parameters/asis"}
        - {$ref: "#/components/parameters/returnbody"}
        - {$ref: "#/components/parameters/format"}
        - {$ref: "#/components/parameters/inline_json"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/requestId"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/contentEncoding"}
        - {$ref: "#/components/parameters/expires"}
        - {$ref: "#/components/parameters/contentMD5"}
        - {$ref: "#/components/parameters/link"}
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: &storeAnswers
        "201": {$ref: "#/components/responses/Created"}
        "204": {$ref: "#/components/responses/Stored"}
        "300": {$ref: "#/components/responses/Siblings"}
        "400": {$ref: "#/components/responses/Refused"}
        "408": {$ref: "#/components/responses/Refused"}
        "413": {$ref: "#/components/responses/Refused"}
        "414": {$ref: "#/components/responses/Refused"}
        "415": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "431": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}

  /types/{type}/buckets/{bucket}/keys:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: listTypedKeys
      tags: [lists]
      summary: List or count the keys of a typed bucket.
      parameters: *keyList
      responses: &typedListAnswers
        "200": {$ref: "#/components/responses/Names"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headTypedKeys, tags: [lists], summary: Get the headers of a key list without listing any keys., parameters: *keyList, responses: *typedListAnswers}
    delete:
      operationId: dropPrefixTyped
      tags: [objects]
      summary: Delete the keys with a prefix in a typed bucket.
      parameters: *dropPrefix
      responses:
        "200": {$ref: "#/components/responses/Drop"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    post:
      operationId: storeTypedObject
      tags: [objects]
      summary: Store a value in a typed bucket under a key that the node generates.
      parameters: *store
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses:
        "201": {$ref: "#/components/responses/Created"}
        "204": {$ref: "#/components/responses/Stored"}
        "300": {$ref: "#/components/responses/Siblings"}
        "400": {$ref: "#/components/responses/Refused"}
        "404": {$ref: "#/components/responses/UnknownType"}
        "408": {$ref: "#/components/responses/Refused"}
        "409": {$ref: "#/components/responses/ConditionFailed"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/Refused"}
        "414": {$ref: "#/components/responses/Refused"}
        "415": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "431": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}

  /buckets:
    get:
      operationId: listBuckets
      tags: [lists]
      summary: List or count the buckets that contain at least one key.
      description: Without the `buckets` parameter, the list is empty.
      parameters: &bucketList
        - {$ref: "#/components/parameters/buckets"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/continuation"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/scope"}
        - {$ref: "#/components/parameters/partial"}
        - {$ref: "#/components/parameters/listTimeout"}
      responses: &bucketListAnswers
        "200": {$ref: "#/components/responses/Names"}
        "400": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headBuckets, tags: [lists], summary: Get the headers of a bucket list without listing any buckets., parameters: *bucketList, responses: *bucketListAnswers}

  /types/{type}/buckets:
    parameters:
      - {$ref: "#/components/parameters/type"}
    get: {operationId: listTypedBuckets, tags: [lists], summary: List or count the buckets of a bucket type that contain at least one key., parameters: *bucketList, responses: *typedListAnswers}
    head: {operationId: headTypedBuckets, tags: [lists], summary: Get the headers of a bucket list without listing any buckets., parameters: *bucketList, responses: *typedListAnswers}

  /riak:
    get: {operationId: listOldBuckets, tags: [old paths], summary: List or count the buckets that contain at least one key., parameters: *bucketList, responses: *bucketListAnswers}
    head: {operationId: headOldBuckets, tags: [old paths], summary: Get the headers of a bucket list without listing any buckets., parameters: *bucketList, responses: *bucketListAnswers}

  /riak/{bucket}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: getOldBucket
      tags: [old paths]
      summary: Get the properties of a bucket, and optionally list its keys.
      parameters: &oldBucket
        - {$ref: "#/components/parameters/props"}
        - {$ref: "#/components/parameters/keys"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/continuation"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/scope"}
        - {$ref: "#/components/parameters/values"}
        - {$ref: "#/components/parameters/resolve"}
        - {$ref: "#/components/parameters/include_sketch"}
        - {$ref: "#/components/parameters/inline_json"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/partial"}
        - {$ref: "#/components/parameters/listTimeout"}
      responses:
        "200": {$ref: "#/components/responses/OldBucket"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head:
      operationId: headOldBucket
      tags: [old paths]
      summary: Get the headers of the properties or of a key list, without listing any keys.
      parameters: *oldBucket
      responses:
        "200": {$ref: "#/components/responses/OldBucket"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    put: {operationId: putOldBucket, tags: [old paths], summary: Change the properties of a bucket., requestBody: {$ref: "#/components/requestBodies/Properties"}, responses: &changeAnswers {
      "204": {$ref: "#/components/responses/Changed"}, "400": {$ref: "#/components/responses/BadProperties"}, "408": {$ref: "#/components/responses/Error"}, "409": {$ref: "#/components/responses/Error"},
      "413": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"}, "415": {$ref: "#/components/responses/Error"},
      "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}
    post:
      operationId: storeOldObject
      tags: [old paths]
      summary: Store a value under a key that the node generates.
      parameters: *store
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *storeAnswers

  /types/{type}/buckets/{bucket}/datatypes/{key}:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/key"}
    get:
      operationId: getDataType
      tags: [data types]
      summary: Read a counter, set, map or HyperLogLog estimate.
      parameters: &dataTypeRead
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/typedTimeout"}
        - {$ref: "#/components/parameters/include_context"}
        - {$ref: "#/components/parameters/include_sketch"}
      responses: &dataTypeReadResponses
        "200": {$ref: "#/components/responses/TypedValue"}
        "301": {$ref: "#/components/responses/CounterRedirect"}
        "400": {$ref: "#/components/responses/Refused"}
        "403": {$ref: "#/components/responses/WrongDataType"}
        "404": {$ref: "#/components/responses/TypedNotFound"}
        "409": {$ref: "#/components/responses/WrongDataType"}
        "414": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}
    head: {operationId: headDataType, tags: [data types], summary: Read the headers of a value of a data type., parameters: *dataTypeRead, responses: *dataTypeReadResponses}
    post:
      operationId: updateDataType
      tags: [data types]
      summary: Apply an operation to a counter, set, map or HyperLogLog sketch.
      description: |
        The operation is applied as a whole or not at all. The first valid request in one of the built-in bucket types
        (`counters`, `sets`, `gsets`, `maps` and `hlls`) creates that type. In an upgraded cluster, that request needs
        the admin role and all members. Conditional headers return 400. A `Content-Type` other than `application/json` returns
        406, except for the type that `curl -d` sends.
      parameters: &dataTypeUpdate
        - {$ref: "#/components/parameters/w"}
        - {$ref: "#/components/parameters/dw"}
        - {$ref: "#/components/parameters/pw"}
        - {$ref: "#/components/parameters/sync_on_write"}
        - {$ref: "#/components/parameters/asis"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/typedTimeout"}
        - {$ref: "#/components/parameters/typedReturnbody"}
        - {$ref: "#/components/parameters/include_context"}
        - {$ref: "#/components/parameters/include_sketch"}
        - {$ref: "#/components/parameters/updateContext"}
        - {$ref: "#/components/parameters/requestId"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/expires"}
        - {$ref: "#/components/parameters/contentMD5"}
      requestBody: {$ref: "#/components/requestBodies/Operation"}
      responses:
        "200": {$ref: "#/components/responses/TypedValue"}
        "204": {$ref: "#/components/responses/Updated"}
        "301": {$ref: "#/components/responses/CounterRedirect"}
        "400": {$ref: "#/components/responses/Refused"}
        "403": {$ref: "#/components/responses/WrongDataType"}
        "404": {$ref: "#/components/responses/UnknownType"}
        "406": {$ref: "#/components/responses/Refused"}
        "408": {$ref: "#/components/responses/Refused"}
        "409": {$ref: "#/components/responses/WrongDataType"}
        "412": {$ref: "#/components/responses/NotPresent"}
        "413": {$ref: "#/components/responses/Refused"}
        "414": {$ref: "#/components/responses/Refused"}
        "415": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}

  /types/{type}/buckets/{bucket}/datatypes:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    post:
      operationId: createDataType
      tags: [data types]
      summary: Apply an operation to a new key that the node generates.
      parameters: *dataTypeUpdate
      requestBody: {$ref: "#/components/requestBodies/Operation"}
      responses:
        "201": {$ref: "#/components/responses/TypedCreated"}
        "400": {$ref: "#/components/responses/Refused"}
        "403": {$ref: "#/components/responses/WrongDataType"}
        "404": {$ref: "#/components/responses/UnknownType"}
        "406": {$ref: "#/components/responses/Refused"}
        "408": {$ref: "#/components/responses/Refused"}
        "412": {$ref: "#/components/responses/NotPresent"}
        "413": {$ref: "#/components/responses/Refused"}
        "414": {$ref: "#/components/responses/Refused"}
        "415": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}

  /buckets/{bucket}/counters/{key}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/key"}
    get:
      operationId: getCounter
      tags: [data types]
      summary: Read a counter in a bucket of the default type.
      parameters: &counterRead
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/typedTimeout"}
      responses: &counterReadResponses
        "200": {$ref: "#/components/responses/Counter"}
        "400": {$ref: "#/components/responses/Refused"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/WrongDataType"}
        "414": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}
    head: {operationId: headCounter, tags: [data types], summary: Read the headers of a counter., parameters: *counterRead, responses: *counterReadResponses}
    post:
      operationId: incrementCounter
      tags: [data types]
      summary: Add an amount to a counter in a bucket of the default type.
      description: The bucket must keep siblings. Conditional headers and `X-Riak-Vclock` return 400.
      parameters:
        - {$ref: "#/components/parameters/w"}
        - {$ref: "#/components/parameters/dw"}
        - {$ref: "#/components/parameters/pw"}
        - {$ref: "#/components/parameters/sync_on_write"}
        - {$ref: "#/components/parameters/asis"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/typedTimeout"}
        - {$ref: "#/components/parameters/returnvalue"}
        - {$ref: "#/components/parameters/requestId"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/session"}
        - {$ref: "#/components/parameters/expires"}
        - {$ref: "#/components/parameters/contentMD5"}
      requestBody:
        required: true
        description: A signed 64-bit integer in decimal, with an optional final line break. Content-Type is ignored.
        content: {application/json: {schema: {type: integer}}, "*/*": {}}
      responses:
        "200": {$ref: "#/components/responses/Counter"}
        "204": {$ref: "#/components/responses/Updated"}
        "400": {$ref: "#/components/responses/Refused"}
        "408": {$ref: "#/components/responses/Refused"}
        "409": {$ref: "#/components/responses/WrongDataType"}
        "413": {$ref: "#/components/responses/Refused"}
        "414": {$ref: "#/components/responses/Refused"}
        "415": {$ref: "#/components/responses/Refused"}
        "422": {$ref: "#/components/responses/Refused"}
        "503": {$ref: "#/components/responses/Unsatisfied"}

  /buckets/{bucket}/index:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: listIndexes
      tags: [indexes]
      summary: Get the declared indexes of a bucket and the progress of their builds.
      parameters: &indexStatus
        - {$ref: "#/components/parameters/indexStatusTimeout"}
        - {$ref: "#/components/parameters/indexCount"}
      responses: &indexStatusResponses
        "200": {$ref: "#/components/responses/IndexStates"}
        "400": {$ref: "#/components/responses/IndexError"}
        "414": {$ref: "#/components/responses/IndexError"}
        "503": {$ref: "#/components/responses/IndexError"}
    head: {operationId: headIndexes, tags: [indexes], summary: Get the headers of the list of indexes., parameters: *indexStatus, responses: *indexStatusResponses}

  /buckets/{bucket}/index/{field}/{term}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/indexField"}
      - {$ref: "#/components/parameters/indexTerm"}
    get:
      operationId: queryIndexTerm
      tags: [indexes]
      summary: Find the keys of a bucket that have a term.
      parameters: &indexQuery
        - {$ref: "#/components/parameters/return_terms"}
        - {$ref: "#/components/parameters/values"}
        - {$ref: "#/components/parameters/resolve"}
        - {$ref: "#/components/parameters/include_sketch"}
        - {$ref: "#/components/parameters/inline_json"}
        - {$ref: "#/components/parameters/term_regex"}
        - {$ref: "#/components/parameters/max_results"}
        - {$ref: "#/components/parameters/indexContinuation"}
        - {$ref: "#/components/parameters/pagination_sort"}
        - {$ref: "#/components/parameters/indexStream"}
        - {$ref: "#/components/parameters/partial"}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/scope"}
        - {$ref: "#/components/parameters/indexTimeout"}
      responses: &indexQueryResponses
        "200": {$ref: "#/components/responses/IndexResults"}
        "400": {$ref: "#/components/responses/IndexError"}
        "414": {$ref: "#/components/responses/IndexError"}
        "503": {$ref: "#/components/responses/IndexError"}
    head: {operationId: headIndexTerm, tags: [indexes], summary: Get the headers of a query without running it., parameters: *indexQuery, responses: *indexQueryResponses}

  /buckets/{bucket}/index/{field}/{from}/{to}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/indexField"}
      - {$ref: "#/components/parameters/indexFrom"}
      - {$ref: "#/components/parameters/indexTo"}
    get:
      operationId: queryIndexRange
      tags: [indexes]
      summary: Find the keys of a bucket that have a term in a range.
      parameters: *indexQuery
      responses: *indexQueryResponses
    head: {operationId: headIndexRange, tags: [indexes], summary: Get the headers of a query without running it., parameters: *indexQuery, responses: *indexQueryResponses}

  /types/{type}/buckets/{bucket}/index:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: listTypedIndexes
      tags: [indexes]
      summary: Get the declared indexes of a typed bucket and the progress of their builds.
      parameters: *indexStatus
      responses: &typedIndexStatusResponses
        "200": {$ref: "#/components/responses/IndexStates"}
        "400": {$ref: "#/components/responses/IndexError"}
        "404": {$ref: "#/components/responses/UnknownType"}
        "414": {$ref: "#/components/responses/IndexError"}
        "503": {$ref: "#/components/responses/IndexError"}
    head: {operationId: headTypedIndexes, tags: [indexes], summary: Get the headers of the list of indexes., parameters: *indexStatus, responses: *typedIndexStatusResponses}

  /types/{type}/buckets/{bucket}/index/{field}/{term}:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/indexField"}
      - {$ref: "#/components/parameters/indexTerm"}
    get:
      operationId: queryTypedIndexTerm
      tags: [indexes]
      summary: Find the keys of a typed bucket that have a term.
      parameters: *indexQuery
      responses: &typedIndexQueryResponses
        "200": {$ref: "#/components/responses/IndexResults"}
        "400": {$ref: "#/components/responses/IndexError"}
        "404": {$ref: "#/components/responses/UnknownType"}
        "414": {$ref: "#/components/responses/IndexError"}
        "503": {$ref: "#/components/responses/IndexError"}
    head: {operationId: headTypedIndexTerm, tags: [indexes], summary: Get the headers of a query without running it., parameters: *indexQuery, responses: *typedIndexQueryResponses}

  /types/{type}/buckets/{bucket}/index/{field}/{from}/{to}:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
      - {$ref: "#/components/parameters/indexField"}
      - {$ref: "#/components/parameters/indexFrom"}
      - {$ref: "#/components/parameters/indexTo"}
    get:
      operationId: queryTypedIndexRange
      tags: [indexes]
      summary: Find the keys of a typed bucket that have a term in a range.
      parameters: *indexQuery
      responses: *typedIndexQueryResponses
    head: {operationId: headTypedIndexRange, tags: [indexes], summary: Get the headers of a query without running it., parameters: *indexQuery, responses: *typedIndexQueryResponses}

  /buckets/{bucket}/batch:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    post:
      operationId: batch
      tags: [batches]
      summary: Run up to 1,000 gets, puts, deletes and updates on one bucket.
      description: |
        Each line of the request body is one operation. The response has one result line for each operation, in the same
        order. A batch is not atomic: each operation succeeds or fails on its own, and concurrent readers may see only
        some of its writes. Operations on the same key run in order. The query parameters apply to every operation,
        except that all lines share one `timeout`. An invalid operation stores nothing, and its result has the status
        400. If the body is not one JSON object per line, the whole batch returns 400.

        A batch with an `Idempotency-Key` may write each key only once, and its lines must not have a `request_id`.
        Conditional headers, `X-Riak-Vclock` and `X-Cartwheel-Request-Id` apply to a single object, so a batch with any
        of these headers returns 400.
      parameters: &batch
        - {name: X-Cartwheel-Scan, in: header, description: "Read the leading gets together, and do not cache their records.", schema: {type: boolean}}
        - {$ref: "#/components/parameters/include_sketch"}
        - {$ref: "#/components/parameters/inline_json"}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/pr"}
        - {$ref: "#/components/parameters/w"}
        - {$ref: "#/components/parameters/dw"}
        - {$ref: "#/components/parameters/pw"}
        - {$ref: "#/components/parameters/rw"}
        - {$ref: "#/components/parameters/node_confirms"}
        - {$ref: "#/components/parameters/notfound_ok"}
        - {$ref: "#/components/parameters/basic_quorum"}
        - {$ref: "#/components/parameters/read_repair"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/resolve"}
        - {$ref: "#/components/parameters/sync_on_write"}
        - {$ref: "#/components/parameters/asis"}
        - {$ref: "#/components/parameters/returnbody"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
        - {$ref: "#/components/parameters/session"}
      requestBody: {$ref: "#/components/requestBodies/Batch"}
      responses:
        "200": {$ref: "#/components/responses/Batch"}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "413": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "415": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}

  /types/{type}/buckets/{bucket}/batch:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    post:
      operationId: batchTyped
      description: A batch with a valid update line creates a built-in bucket type that does not exist yet.
      tags: [batches]
      summary: Run up to 1,000 gets, puts, deletes and updates on one typed bucket.
      parameters: *batch
      requestBody: {$ref: "#/components/requestBodies/Batch"}
      responses:
        "200": {$ref: "#/components/responses/Batch"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "413": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "415": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}

  /buckets/{bucket}/changes:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: watch
      tags: [changes]
      summary: Follow the changes of a bucket.
      description: |
        The response stays open, and has an event for each key that changes. Cursors between the events let a client
        continue at any node. The status is 409 if the feed is off, and 410 if changes after the cursor may be missing.
        docs/develop/change-feed.md has the rules.
      parameters: &watch
        - {name: since, in: query, description: "`now` for the changes from now on, `all` for every key that has a value and then the changes, or a cursor.", schema: {type: string, minLength: 1, default: now}}
        - {name: prefix, in: query, description: Send events only for keys that start with this prefix., schema: {type: string}}
        - {name: values, in: query, description: Include the values in the events., schema: {$ref: "#/components/schemas/Switch"}}
        - {name: follow, in: query, description: "With `false`, the response ends at the cursor that has `caught_up`.", schema: {$ref: "#/components/schemas/Switch"}}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/scope"}
        - {$ref: "#/components/parameters/resolve"}
        - {name: Last-Event-ID, in: header, description: "A cursor, which takes precedence over `since`.", schema: {type: string}}
      responses: &watchResponses
        "200": {$ref: "#/components/responses/Feed"}
        "400": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headWatch, tags: [changes], summary: Check whether the feed can be followed., parameters: *watch, responses: *watchResponses}
    post:
      operationId: enableAndWatch
      tags: [changes]
      summary: Turn on the change feed of a bucket, and follow it.
      description: If the feed is off, this request first sets the bucket property `changes` to `24h`, which needs the admin role.
      parameters: *watch
      responses:
        "200": {$ref: "#/components/responses/Feed"}
        "400": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}

  /types/{type}/buckets/{bucket}/changes:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: watchTyped
      tags: [changes]
      summary: Follow the changes of a typed bucket.
      parameters: *watch
      responses: &typedWatchResponses
        "200": {$ref: "#/components/responses/Feed"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headWatchTyped, tags: [changes], summary: Check whether the feed can be followed., parameters: *watch, responses: *typedWatchResponses}
    post:
      operationId: enableAndWatchTyped
      tags: [changes]
      summary: Turn on the change feed of a typed bucket, and follow it.
      parameters: *watch
      responses:
        "200": {$ref: "#/components/responses/Feed"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}

  /buckets/{bucket}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    delete:
      operationId: dropBucket
      tags: [objects]
      summary: Delete all keys of a bucket, or those with a prefix.
      description: |
        The drop keeps the bucket's properties and any keys that were written after `before`. It stops if the client
        disconnects, and it is complete only if the last line of the response has `done`. To resume an incomplete drop,
        repeat the request on any node with the `before` value from any line of the response.
        A drop also frees the disk space of expired values, but does not count their keys.
        A drop with a request id but no `before` returns 400, and so does a drop with a body.
      parameters: &drop
        - *dropConfirm
        - {name: prefix, in: query, description: Delete only the keys that start with this prefix., schema: {type: string, minLength: 1, maxLength: 4096}}
        - *dropBefore
        - *dropPartial
      responses:
        "200": {$ref: "#/components/responses/Drop"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}

  /types/{type}/buckets/{bucket}:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    delete:
      operationId: dropBucketTyped
      tags: [objects]
      summary: Delete all keys of a typed bucket, or those with a prefix.
      parameters: *drop
      responses:
        "200": {$ref: "#/components/responses/Drop"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}

  /buckets/{bucket}/props:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    get: {operationId: getProperties, tags: [properties], summary: Get the properties of a bucket., responses: &propsAnswers {
      "200": {$ref: "#/components/responses/Properties"}, "414": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headProperties, tags: [properties], summary: Get the headers of the properties response., responses: *propsAnswers}
    put:
      operationId: putProperties
      tags: [properties]
      summary: Change the properties of a bucket.
      description: Only the properties in the request are changed. If any value is invalid, no property is changed. An `Idempotency-Key` returns 400. A 503 with the code `change_unconfirmed` means that the change is saved, but is not in force everywhere.
      requestBody: {$ref: "#/components/requestBodies/Properties"}
      responses: *changeAnswers
    delete: {operationId: resetProperties, tags: [properties], summary: Reset the properties of a bucket to the defaults., responses: {
      "204": {$ref: "#/components/responses/Changed"}, "400": {$ref: "#/components/responses/Error"},
      "409": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"},
      "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}

  /types/{type}/buckets/{bucket}/props:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    get: {operationId: getTypedProperties, tags: [properties], summary: Get the properties of a typed bucket., responses: &typedPropsAnswers {
      "200": {$ref: "#/components/responses/Properties"}, "404": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"},
      "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headTypedProperties, tags: [properties], summary: Get the headers of the properties response., responses: *typedPropsAnswers}
    put: {operationId: putTypedProperties, tags: [properties], summary: Change the properties of a typed bucket., requestBody: {$ref: "#/components/requestBodies/Properties"}, responses: {
      "204": {$ref: "#/components/responses/Changed"}, "400": {$ref: "#/components/responses/BadProperties"}, "404": {$ref: "#/components/responses/Error"},
      "408": {$ref: "#/components/responses/Error"}, "409": {$ref: "#/components/responses/Error"}, "413": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"},
      "415": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}
    delete: {operationId: resetTypedProperties, tags: [properties], summary: Reset the properties of a bucket to those of its bucket type., responses: {
      "204": {$ref: "#/components/responses/Changed"}, "400": {$ref: "#/components/responses/Error"},
      "404": {$ref: "#/components/responses/Error"}, "409": {$ref: "#/components/responses/Error"},
      "414": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}

  /types:
    get: {operationId: listTypes, tags: [properties], summary: List the bucket types., responses: &types {"200": {$ref: "#/components/responses/Types"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headTypes, tags: [properties], summary: Get the headers of the list of bucket types., responses: *types}

  /types/{type}/props:
    parameters:
      - {$ref: "#/components/parameters/type"}
    get: {operationId: getTypeProperties, tags: [properties], summary: Get the properties of a bucket type., responses: *typedPropsAnswers}
    head: {operationId: headTypeProperties, tags: [properties], summary: Get the headers of the properties response., responses: *typedPropsAnswers}
    put:
      operationId: putType
      tags: [properties]
      summary: Create a bucket type, or change its properties.
      description: |
        The type `default` holds the untyped buckets. Its properties cannot be changed, so a PUT to it returns 405.
      requestBody: {$ref: "#/components/requestBodies/Properties"}
      responses:
        "204": {$ref: "#/components/responses/Changed"}
        "400": {$ref: "#/components/responses/BadProperties"}
        "405": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "413": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "415": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
        "507": {$ref: "#/components/responses/Error"}

  /:
    get: {operationId: listResources, tags: [node], summary: "List the top-level resources, under the names that Riak's clients expect.", responses: &root {"200": {$ref: "#/components/responses/Resources"}}}
    head: {operationId: headResources, tags: [node], summary: Get the headers of the list of resources., responses: *root}
  /openapi.yaml:
    get: {operationId: getDescription, tags: [node], summary: Get this OpenAPI document., responses: &description {"200": {$ref: "#/components/responses/Description"}}}
    head: {operationId: headDescription, tags: [node], summary: Get the headers of this OpenAPI document., responses: *description}
  /ping:
    get: {operationId: ping, security: [], tags: [node], summary: "Check that the node responds. The body is `OK`, as in Riak.", responses: &ping {"200": {$ref: "#/components/responses/Pong"}}}
    head: {operationId: headPing, security: [], tags: [node], summary: "Same as GET, without a response body.", responses: *ping}
  /livez:
    get: {operationId: live, security: [], tags: [node], summary: Check that the process is running (liveness probe)., responses: &live {"200": {$ref: "#/components/responses/OK"}}}
    head: {operationId: headLive, security: [], tags: [node], summary: "Same as GET, without a response body.", responses: *live}
  /readyz:
    get:
      operationId: ready
      security: []
      tags: [node]
      summary: Check that the node can serve object requests (readiness probe).
      parameters: &readyParameters
        - name: quorum
          in: query
          description: >-
            Also return 503 while the node reaches too few members for the default quorums.
            If no node passes this check, a load balancer should fall back to the plain check.
          schema: {type: boolean, default: false}
      responses: &ready
        "200": {$ref: "#/components/responses/OK"}
        "400": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headReady, security: [], tags: [node], summary: "Same as GET, without a response body.", parameters: *readyParameters, responses: *ready}
  /stats:
    get: {operationId: getStats, tags: [node], summary: Get basic statistics under Riak's names., responses: &stats {"200": {$ref: "#/components/responses/Stats"}}}
    head: {operationId: headStats, tags: [node], summary: "Same as GET, without a response body.", responses: *stats}
  /metrics:
    get: {operationId: getMetrics, tags: [node], summary: Get Prometheus metrics., responses: &metrics {"200": {$ref: "#/components/responses/Metrics"}}}
    head: {operationId: headMetrics, tags: [node], summary: "Same as GET, without a response body.", responses: *metrics}
  /cluster:
    get: {operationId: getCluster, tags: [node], summary: "Get this node's view of the ring, the members and the state of repair.", responses: &cluster {"200": {$ref: "#/components/responses/Cluster"}}}
    head: {operationId: headCluster, tags: [node], summary: "Same as GET, without a response body.", responses: *cluster}
  /cluster/explain:
    get:
      operationId: explain
      tags: [node]
      summary: Show which nodes own a key, and what each replica contains.
      parameters: &explain
        - {name: bucket, in: query, required: true, schema: {type: string}}
        - {name: key, in: query, required: true, schema: {type: string}}
        - {name: type, in: query, schema: {type: string, default: default}}
        - {$ref: "#/components/parameters/r"}
        - {$ref: "#/components/parameters/w"}
        - {$ref: "#/components/parameters/sloppy_quorum"}
      responses: &explainAnswers
        "200": {$ref: "#/components/responses/Explanation"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headExplain, tags: [node], summary: "Same as GET, without a response body.", parameters: *explain, responses: *explainAnswers}
  /cluster/latencies:
    get: {operationId: getLatencies, tags: [node], summary: Get recent samples of replica latencies., responses: &latencies {"200": {$ref: "#/components/responses/Latencies"}}}
    head: {operationId: headLatencies, tags: [node], summary: "Same as GET, without a response body.", responses: *latencies}
  /cluster/routes:
    get: {operationId: getRoutes, tags: [node], summary: "Get the owners of each partition, for a ring-aware client.", responses: &routes {
      "200": {description: The routing table., content: {application/json: {schema: {$ref: "#/components/schemas/Routes"}}}},
      "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headRoutes, tags: [node], summary: "Same as GET, without a response body.", responses: *routes}
  /cluster/identity:
    get: {operationId: getIdentity, tags: [node], security: [], summary: Get the id under which the routing table lists this node., responses: &identity {
      "200": {description: The id of this node in its cluster., content: {application/json: {schema: {type: object, required: [id], additionalProperties: false, properties: {id: {type: string}}}}}},
      "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headIdentity, tags: [node], security: [], summary: "Same as GET, without a response body.", responses: *identity}
  /cluster/tombstones:
    get: {operationId: getTombstones, tags: [node], summary: "Count the tombstones, and show why they have not been reaped.", responses: &tombstones {
      "200": {description: The tombstone counts of all members., content: {application/json: {schema: {$ref: "#/components/schemas/Tombstones"}}}},
      "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headTombstones, tags: [node], summary: "Same as GET, without a response body.", responses: *tombstones}
  /cluster/reaping:
    get: {operationId: getReaping, tags: [node], summary: Find out whether tombstones of a bucket have been reaped since an earlier request., parameters: &reapingParameters [
      {name: bucket, in: query, required: true, schema: {type: string}}, {name: type, in: query, schema: {type: string, default: default}}], responses: &reaping {
      "200": {description: "The bucket may have lost tombstones if `bucket_epoch` exceeds the `epoch` of an earlier response.", content: {application/json: {schema: {type: object, required: [epoch, bucket_epoch], additionalProperties: false, properties: {epoch: {type: integer}, bucket_epoch: {type: integer}}}}}},
      "400": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headReaping, tags: [node], summary: "Same as GET, without a response body.", parameters: *reapingParameters, responses: *reaping}
  /cluster/scrub:
    get: {operationId: getScrub, tags: [node], summary: "Get the progress and results of each member's scrub, which checks its data on disk for corruption.", responses: &scrub {
      "200": {$ref: "#/components/responses/Scrub"}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headScrub, tags: [node], summary: "Same as GET, without a response body.", responses: *scrub}
    post: {operationId: scrubNow, tags: [node], summary: Start a scrub round now on every member that is up., responses: *scrub}
  /cluster/data-loss:
    get: {operationId: getDataLoss, tags: [node], summary: List the data loss reports., responses: &dataloss {
      "200": {$ref: "#/components/responses/DataLoss"}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headDataLoss, tags: [node], summary: "Same as GET, without a response body.", responses: *dataloss}
  /cluster/data-loss/acknowledge:
    post:
      operationId: acknowledgeDataLoss
      tags: [node]
      summary: Acknowledge data loss reports, so that health checks and backups succeed again.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [ids]
              additionalProperties: false
              properties:
                ids: {type: array, minItems: 1, items: {type: string}}
      responses:
        "204": {description: The reports are acknowledged.}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/change:
    get: {operationId: getChange, tags: [node], summary: "Get the progress of the current membership change, and the nodes that are waiting to join.", responses: &change {
      "200": {$ref: "#/components/responses/Change"}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headChange, tags: [node], summary: "Same as GET, without a response body.", responses: *change}
    post:
      operationId: changeMembers
      tags: [node]
      summary: Start a membership change, or preview its effect.
      description: |
        Identify members by name or UUID. With `plan`, the node only returns a preview with the status 200, and does not
        start the change.
      requestBody: {$ref: "#/components/requestBodies/Change"}
      responses:
        "200": {$ref: "#/components/responses/Forecast"}
        "202": {$ref: "#/components/responses/Forecast"}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/change/replace:
    post:
      operationId: replaceMember
      tags: [node]
      summary: Tell a node that is waiting to join to replace a dead member.
      description: |
        The node then proceeds as if it had been started with `--replace`. The request can safely be repeated. The status is
        409 if the member is up, or if no such node is waiting.
      parameters:
        - {name: member, in: query, required: true, description: The name or UUID of the dead member., schema: {type: string}}
        - {name: with, in: query, description: "The name or UUID of the waiting node. The default is the member's name.", schema: {type: string}}
      responses:
        "202": {description: The node has accepted the request., content: {application/json: {schema: {$ref: "#/components/schemas/Replacement"}}}}
        "400": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/change/cancel:
    post:
      operationId: cancelChange
      tags: [node]
      summary: |
        Cancel the current membership change. This is possible only until the members have finished copying data.
      responses:
        "204": {description: "The change is cancelled, and the previous membership is restored."}
        "409": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/change/pause:
    post: {operationId: pauseCopying, tags: [node], summary: "Pause all background copying of data, for both rebalancing and repair.", responses: &steered {
      "204": {description: The setting is in effect on all members that are up.}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
  /cluster/change/resume:
    post: {operationId: resumeCopying, tags: [node], summary: Resume background copying of data., responses: *steered}
  /cluster/change/throttle:
    post:
      operationId: limitCopying
      tags: [node]
      summary: Limit or raise the rate at which each member copies data.
      requestBody: {$ref: "#/components/requestBodies/Throttle"}
      responses:
        "204": {description: The setting is in effect on all members that are up.}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /backup:
    get:
      operationId: getBackup
      tags: [node]
      summary: Get the header of a backup, or one page of a partition's objects.
      parameters: &backupParameters
        - {name: partition, in: query, description: "The partition to read. Without this parameter, the response contains the bucket properties and no objects.", schema: {type: integer}}
        - {name: after, in: query, description: "The position to continue from, which is the bytes of `next` in the header of the previous page.", schema: {type: string}}
        - {name: unless, in: query, description: "A `digest` from an earlier backup. If the partition still has this digest, the page contains no objects.", schema: {type: string}}
        - {name: partial, in: query, description: Return the objects that can be read even if too few owners respond or a data loss report is unacknowledged. The header of such a page has `gaps`., schema: {type: boolean}}
        - {name: strict, in: query, description: "If the members that cannot be read are enough for a write quorum, a page returns 503. With `strict=false` or `partial=true`, it has `may_miss_writes` in its header instead. `strict=true` excludes `partial`.", schema: {type: boolean}}
        - &onlyBucket {name: bucket, in: query, description: Back up only this bucket., schema: {type: string}}
        - &onlyType {name: type, in: query, description: The bucket type of `bucket`., schema: {type: string}}
      responses: &backup
        "200": {description: A backup archive with at most one block., headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}, content: {application/octet-stream: {}}}
        "400": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headBackup, tags: [node], summary: "Same as GET, without a response body.", parameters: *backupParameters, responses: *backup}
  /restore:
    post:
      operationId: restore
      tags: [node]
      summary: Merge one page of a backup into the cluster.
      parameters:
        - {name: revive, in: query, description: "Also restore keys that are currently deleted, by writing them again.", schema: {type: boolean}}
        - {name: dry_run, in: query, description: Report the outcome without storing anything., schema: {type: boolean}}
        - {name: fast, in: query, description: Ignore the repair throttle., schema: {type: boolean}}
        - *onlyBucket
        - *onlyType
      requestBody: {required: true, description: "A backup archive with at most one block, or with up to 16 blocks of one reap epoch that unpack to at most 5 MiB.", content: {application/octet-stream: {}}}
      responses:
        "200":
          description: The keys of the page, grouped by outcome.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [other_cluster, counts]
                properties:
                  other_cluster: {type: boolean}
                  other_history: {type: boolean, description: The backup comes from the other side of a split cluster.}
                  misses_deletes: {type: boolean, description: "The backup has reaped tombstones that the cluster may never have had, so those keys stay."}
                  counts: {type: object, additionalProperties: {type: integer}}
                  keys: {type: object, additionalProperties: {type: array, items: {type: string}}}
                  properties: {type: array, items: {type: string}}
                  omits_properties: {type: boolean, description: Some of the saved properties are not in force.}
                  has_reaped: {type: boolean, description: "The cluster has reaped tombstones. It is set only for a page from another cluster that has no objects."}
                  max_page_bytes: {type: integer, description: The unpacked size up to which this node wants several blocks in one request.}
                  cluster: {type: string, description: The id of the cluster that has restored the page.}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "413": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/ring:
    get: {operationId: getRing, tags: [node], summary: Get the owners of each partition., responses: &ring {"200": {$ref: "#/components/responses/Ring"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headRing, tags: [node], summary: "Same as GET, without a response body.", responses: *ring}
  /cluster/nodes:
    get: {operationId: getNodes, tags: [node], summary: "Get the latest status that each member reported, including members that are down.", responses: &nodes {"200": {$ref: "#/components/responses/Nodes"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headNodes, tags: [node], summary: "Same as GET, without a response body.", responses: *nodes}
  /cluster/history:
    get:
      operationId: getHistory
      tags: [node]
      summary: Get the members' request rates, latencies and events of the last 15 minutes.
      parameters: &since
        - {name: since, in: query, description: "A time from an earlier response, in Unix seconds. Only newer rows and events are returned.", schema: {type: number}}
      responses: &history {"200": {$ref: "#/components/responses/History"}, "400": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}
    head: {operationId: headHistory, tags: [node], summary: "Same as GET, without a response body.", parameters: *since, responses: *history}
  /ui:
    get: {operationId: getPage, security: [], tags: [node], summary: Redirect to the web console at `/ui/`., responses: &page {"308": {description: The web console is at `/ui/`., headers: {Location: {$ref: "#/components/headers/Location"}}}}}
    head: {operationId: headPage, security: [], tags: [node], summary: "Same as GET, without a response body.", responses: *page}
  /ui/{file}:
    parameters: [{$ref: "#/components/parameters/file"}]
    get:
      operationId: getPageFile
      security: []
      tags: [node]
      summary: Get a file of the web console.
      responses: &pageFile
        "200": {$ref: "#/components/responses/Page"}
        "206": {description: The part of the file that the `Range` header asks for., headers: {Content-Range: {schema: {type: string}}, ETag: {schema: {type: string}}}, content: {"*/*": {}}}
        "304": {description: The client's cached copy of the file is current., headers: {ETag: {schema: {type: string}}}}
        "404": {$ref: "#/components/responses/Error"}
        "412": {description: The file does not meet the condition in `If-Match`., headers: {ETag: {schema: {type: string}}}, content: {"*/*": {}}}
        "416": {description: The `Range` header is invalid or lies outside the file., headers: {Content-Range: {schema: {type: string}}}, content: {text/plain: {}}}
    head: {operationId: headPageFile, security: [], tags: [node], summary: "Same as GET, without a response body.", responses: *pageFile}
  /debug/pprof:
    get:
      operationId: listProfiles
      tags: [node]
      summary: List the available profiles, one per line.
      description: |
        Requires the admin role. A node that does not require tokens serves profiles only to clients on the same
        machine.
      responses: &profiles {"200": {description: The names of the profiles., content: {text/plain: {}}}, "403": {$ref: "#/components/responses/Error"}}
    head: {operationId: headProfiles, tags: [node], summary: "Same as GET, without a response body.", responses: *profiles}
  /debug/pprof/{profile}:
    parameters:
      - {name: profile, in: path, required: true, schema: {type: string, enum: [allocs, goroutine, heap, profile, threadcreate, trace]}}
    get:
      operationId: getProfile
      tags: [node]
      summary: Get a profile of the node's process, for use with `go tool pprof`.
      parameters:
        - {name: seconds, in: query, description: "How long to collect the profile, in seconds.", schema: {type: integer, minimum: 1, maximum: 300}}
        - {name: debug, in: query, description: "If greater than 0, the profile is returned as text.", schema: {type: integer}}
      responses: &profile
        "200": {description: The profile., content: {application/octet-stream: {}, text/plain: {}}}
        "403": {$ref: "#/components/responses/Error"}
    head: {operationId: headProfile, tags: [node], summary: "Same as GET, without a response body.", responses: *profile}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: A token created with `cartwheel token add`.}
    basic: {type: http, scheme: basic, description: "The user name is the token's name, and the password is the token."}
    certificate: {type: mutualTLS, description: A client certificate has the same rights as the token with the same name.}
  parameters:
    type: {name: type, in: path, required: true, description: The bucket type. Untyped buckets have the type `default`., schema: {type: string}}
    bucket: {name: bucket, in: path, required: true, schema: {type: string}}
    key: {name: key, in: path, required: true, schema: {type: string}}
    file: {name: file, in: path, required: true, schema: {type: string}}
    r: {name: r, in: query, description: The number of replicas that must respond to a read., schema: {$ref: "#/components/schemas/ZonedLevel"}}
    pr: {name: pr, in: query, description: The number of replicas in the quorum that must be owners of the key rather than fallback nodes., schema: {$ref: "#/components/schemas/Level"}}
    w: {name: w, in: query, description: The number of replicas that must acknowledge a write., schema: {$ref: "#/components/schemas/ZonedLevel"}}
    dw: {name: dw, in: query, description: "The number of replicas that must have stored the write. 0 is treated as 1. If neither the request nor the bucket sets `dw`, it is the smaller of `quorum` and `w` (or `rw` for a delete).", schema: {$ref: "#/components/schemas/ZonedLevel"}}
    pw: {name: pw, in: query, description: The number of replicas in the quorum that must be owners of the key rather than fallback nodes., schema: {$ref: "#/components/schemas/Level"}}
    rw: {name: rw, in: query, description: "Sets both `r` and `w` for a delete. It is ignored if `r` or `w` is given. By default, a delete needs a majority, or the bucket's `r` and `w` where those are larger.", schema: {$ref: "#/components/schemas/ZonedLevel"}}
    node_confirms: {name: node_confirms, in: query, description: The number of distinct nodes that must respond., schema: {$ref: "#/components/schemas/Level"}}
    notfound_ok: {name: notfound_ok, in: query, description: Whether a "not found" response from an owner counts toward `r`., schema: {$ref: "#/components/schemas/Switch"}}
    basic_quorum: {name: basic_quorum, in: query, description: "With `notfound_ok=false`, whether the read returns 404 as soon as a majority of the owners, and at least `r` of them, do not have the key.", schema: {$ref: "#/components/schemas/Switch"}}
    read_repair: {name: read_repair, in: query, description: Whether read repair updates stale replicas before or after the response is sent., schema: {type: string, enum: [before, after, default]}}
    sloppy_quorum: {name: sloppy_quorum, in: query, description: Whether fallback nodes count toward the quorum., schema: {$ref: "#/components/schemas/Switch"}}
    consistency:
      name: consistency
      in: query
      description: |
        The consistency level, which the receipt repeats. `eventual` waits for one replica, and `quorum` for a majority of
        the key's owners. Quorum parameters in the same request override these settings. `session` continues the session in
        `X-Cartwheel-Session`, or starts one. `linearizable` returns 400 unless the bucket type is consistent.
      schema: {type: string, enum: [eventual, session, quorum, linearizable]}
    resolve:
      name: resolve
      in: query
      description: |
        The rule that merges siblings into one value for the response. If the rule does not apply to the values, they
        are returned as siblings.
      schema: {type: string, enum: [siblings, lww, union, max, json_merge, default]}
    sync_on_write: {name: sync_on_write, in: query, description: Accepted for compatibility with Riak. It has no effect., schema: {type: string, enum: [default, backend, one, all]}}
    asis: {name: asis, in: query, description: "`true` is rejected, because every write must be assigned a new version.", schema: {type: string, enum: ["false", default]}}
    returnbody: {name: returnbody, in: query, description: "Return the stored object, as a read after the write would.", schema: {anyOf: [{type: boolean}, {type: string, enum: ["true", "false"]}]}}
    timeout: {name: timeout, in: query, description: "The timeout for the whole request in milliseconds, up to 5 minutes. With 0 or less, the request times out immediately.", schema: {type: integer, default: 60000}}
    typedTimeout: {name: timeout, in: query, description: "The timeout for the whole request in milliseconds, up to 5 minutes. 0 selects the default.", schema: {type: integer, minimum: 0, default: 60000}}
    typedReturnbody: {name: returnbody, in: query, description: Return the value after the operation., schema: {$ref: "#/components/schemas/Switch"}}
    returnvalue: {name: returnvalue, in: query, description: Return the value of the counter after the increment., schema: {anyOf: [{type: boolean}, {type: string, enum: ["true", "false"]}]}}
    include_context: {name: include_context, in: query, description: "With `false`, the response omits the context of a set or map.", schema: {$ref: "#/components/schemas/Switch"}}
    include_sketch: {name: include_sketch, in: query, description: "With `true`, the JSON form of an hll includes its sketch.", schema: {$ref: "#/components/schemas/Switch"}}
    inline_json: {name: inline_json, in: query, description: "With `true`, a JSON result has a JSON value unescaped in the field `json`, instead of in `value`.", schema: {$ref: "#/components/schemas/Switch"}}
    updateContext: {name: X-Riak-Vclock, in: header, description: An alternative to the member `context` of an operation on a set or map., schema: {type: string}}
    vtag: {name: vtag, in: query, description: Return only the sibling with this vtag., schema: {type: string}}
    format:
      name: format
      in: query
      description: |
        With `json`, a read or a write with `returnbody=true` returns one `application/json` document with the schema
        `BatchAnswer`. The HTTP status is 200 for a value, for siblings and for a missing key, and the document's
        `status` field tells these cases apart. The HTTP status is 201 if the node generated a new key. An error keeps
        its HTTP status and uses the same schema. Any other format is ignored with a warning.
      schema: {type: string, enum: [json]}
    keys: {name: keys, in: query, description: "`true` returns all names in one JSON object, `stream` returns a sequence of JSON objects as the names are found, and `count` returns the number of names.", schema: {type: string, enum: ["true", stream, count, "false"]}}
    buckets: {name: buckets, in: query, description: "`true` returns all names in one JSON object, `stream` returns a sequence of JSON objects as the names are found, and `count` returns the number of names.", schema: {type: string, enum: ["true", stream, count, "false"]}}
    props: {name: props, in: query, description: "With `false`, the response omits the bucket properties.", schema: {type: string}}
    prefix: {name: prefix, in: query, description: List only names that start with this prefix., schema: {type: string}}
    start: {name: start, in: query, description: List only names that are equal to this name or sort after it., schema: {type: string}}
    limit: {name: limit, in: query, description: "The maximum number of names to return, in sorted order. If there are more names, the response has a `continuation`.", schema: {type: integer, minimum: 1}}
    continuation: {name: continuation, in: query, description: The `continuation` from the previous page. The request must use the same `prefix`., schema: {type: string}}
    sort: {name: sort, in: query, description: Sort the names in byte order., schema: {$ref: "#/components/schemas/Switch"}}
    scope: {name: scope, in: query, description: "`local` reads only the receiving node's zone, and `cluster` reads all zones. The default is `local` if N counts per zone and the keys are not linearizable. A local result has the header `X-Cartwheel-Receipt: scope=local zone=NAME`.", schema: {type: string, enum: [local, cluster]}}
    encoding: {name: encoding, in: query, description: "With `url`, names are percent-encoded, which preserves names that are not valid UTF-8.", schema: {type: string, enum: [url]}}
    values: {name: values, in: query, description: "With `true`, the response has `objects` instead of keys. Unless it is streamed, such a page ends after 1,000 results or 8 MiB, and then has a `continuation`.", schema: {$ref: "#/components/schemas/Switch"}}
    indexField: {name: field, in: path, required: true, description: "`$key`, `$bucket`, or a name that ends in `_bin`, `_int` or `_num`. The name is case-insensitive.", schema: {type: string}}
    indexTerm: {name: term, in: path, required: true, schema: {type: string}}
    indexFrom: {name: from, in: path, required: true, description: The lowest term of the range., schema: {type: string}}
    indexTo: {name: to, in: path, required: true, description: The highest term of the range., schema: {type: string}}
    return_terms: {name: return_terms, in: query, description: "With `true`, a range query returns `results` instead of `keys`, except for `$key` and `$bucket`.", schema: {type: boolean}}
    term_regex: {name: term_regex, in: query, description: Return only the terms that contain a match of this RE2 expression. An ASCII expression matches the bytes of an undeclared index unless it starts with `(*UTF8)`. Numeric fields do not accept it., schema: {type: string, maxLength: 1024}}
    max_results: {name: max_results, in: query, description: "The maximum number of results. A full page always has a `continuation`.", schema: {type: integer, minimum: 1}}
    indexContinuation: {name: continuation, in: query, description: The `continuation` from the previous page of a query of the same bucket and field., schema: {type: string}}
    pagination_sort: {name: pagination_sort, in: query, description: "This parameter has no effect, because results are always sorted.", schema: {type: boolean}}
    indexStream: {name: stream, in: query, description: "With `true`, the results are sent as the parts of a multipart response.", schema: {type: boolean}}
    partial: {name: partial, in: query, description: "Return the results that can be read instead of 503 if they could miss writes. Such a response has `gaps`.", schema: {type: boolean}}
    indexTimeout: {name: timeout, in: query, description: "The timeout in milliseconds. The default and the maximum are one hour, and 0 selects the default.", schema: {type: integer, minimum: 0}}
    indexCount: {name: count_terms, in: query, description: Count the values that have terms in each index., schema: {type: boolean}}
    indexStatusTimeout: {name: timeout, in: query, description: This parameter has no effect. A member that does not respond within one second is reported as unreachable., schema: {type: integer}}
    listTimeout: {name: timeout, in: query, description: "The timeout in milliseconds, up to one hour. The default is 8 minutes for keys and 5 minutes for buckets.", schema: {type: integer}}
    context: {name: X-Riak-Vclock, in: header, description: The context from the read that this write is based on. A write without a context is treated as concurrent with the stored values., schema: {type: string}}
    requestId: {name: X-Cartwheel-Request-Id, in: header, description: A unique id for the write. A retry with the same id is not stored a second time. POSTs with the same id and content generate the same key., schema: {type: string, pattern: "^([0-9A-Fa-f]{32}|[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12})$"}}
    session: {name: X-Cartwheel-Session, in: header, description: "`new`, a session token or a context of this key, or up to 8 of these with commas. A read then includes the writes that the tokens name. A batch accepts only `new`, which gives every line a session.", schema: {type: string}}
    attempt: {name: X-Cartwheel-Attempt, in: header, description: "The number of times that this write has been sent, starting at 1 for the first attempt.", schema: {type: integer, minimum: 1}}
    idempotencyKey: {name: Idempotency-Key, in: header, description: "A unique id for the write, in any format that the client chooses. It cannot be combined with `X-Cartwheel-Request-Id`.", schema: {type: string, minLength: 1, maxLength: 255}}
    expires: {name: X-Cartwheel-Expires, in: header, description: "When the value expires, as an RFC 3339 time, a duration such as +30m, or never. An operation on a data type without this header keeps the expiry time.", schema: {type: string}}
    contentEncoding: {name: Content-Encoding, in: header, description: Stored with the value and returned on reads. The node does not decode the value., schema: {type: string}}
    contentMD5: {name: Content-MD5, in: header, description: The MD5 digest of the body. The write is rejected if the digest does not match., schema: {type: string}}
    link: {name: Link, in: header, description: Links of the form `</buckets/B/keys/K>; riaktag="TAG"`. They are stored with the value and returned on reads., schema: {type: string}}
    ifMatch: {name: If-Match, in: header, schema: {type: string}}
    ifNoneMatch: {name: If-None-Match, in: header, schema: {type: string}}
    ifModifiedSince: {name: If-Modified-Since, in: header, schema: {type: string}}
    ifUnmodifiedSince: {name: If-Unmodified-Since, in: header, schema: {type: string}}
    ifNotModified: {name: X-Riak-If-Not-Modified, in: header, description: A context. The write returns 409 unless this is the object's current context. Only PUT uses this header unless the bucket type is consistent., schema: {type: string}}
    acceptEncoding: {name: Accept-Encoding, in: header, description: "With gzip, larger text values that were stored without a Content-Encoding are compressed in the response.", schema: {type: string}}

  requestBodies:
    Value:
      required: true
      description: |
        The value, which is stored byte for byte and may be up to 1 MiB, or the bucket's `max_value_bytes`. Content-Type is
        required, and its media type and charset are stored.
      content:
        application/json: {schema: {type: [object, array, string, number, boolean, "null"], items: {}, additionalProperties: true}}
        application/octet-stream: {schema: {type: string, format: binary}}
        text/plain: {schema: {type: string}}
        "*/*": {}
    Properties:
      required: true
      content: {application/json: {schema: {$ref: "#/components/schemas/Properties"}}}
    Operation:
      required: true
      description: One operation of up to 1 MiB.
      content: {application/json: {schema: {$ref: "#/components/schemas/Operation"}}}
    Batch:
      required: true
      description: One operation per line, up to 1,000 lines and 8 MiB, or more if one value of `max_value_bytes` needs that in base64. Blank lines are ignored.
      content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/BatchLine"}}}
    Change:
      required: true
      content: {application/json: {schema: {$ref: "#/components/schemas/Wish"}}}
    Throttle:
      required: true
      content:
        application/json:
          schema:
            type: object
            description: Set exactly one field. The request replaces any earlier limit or minimum.
            properties:
              objects_per_second: {type: number, minimum: 0, maximum: 1000000000, description: "The limit must be at least 1, or 0 for no limit."}
              min_bytes_per_second: {type: integer, minimum: 1048576, description: "Members allow at least this rate, even if clients slow down."}

  headers:
    Context: {description: The context (an opaque vector clock) of the values in this response. Send it with the next write or delete of the key., schema: {type: string}}
    Receipt: {description: "The receipt, which shows how many replicas took part in the request, as space-separated `name=value` pairs. It is absent if no replica could be contacted.", schema: {$ref: "#/components/schemas/Receipt"}}
    Deleted: {description: "`true` if the key was deleted. The context then belongs to the tombstone.", schema: {type: string, const: "true"}}
    ETag: {description: "The quoted tag of the value (its vtag), of the set of siblings, or of a resolved value. In a consistent bucket type it is the version. The tag ends in `.gzip` if the response is compressed, and it is weak with `format=json`.", schema: {type: string, pattern: '^(W/)?"[^"]+"$'}}
    LastModified: {description: The time when the newest value was written., schema: {type: string}}
    Vary: {schema: {type: string}}
    Link: {description: "A link to the bucket with `rel=\"up\"`, followed by the links that were stored with the value.", schema: {type: string}}
    Expires: {description: When the value expires. It is absent if the value does not expire., schema: {type: string, format: date-time}}
    RefreshAt: {description: "With `resolve`, when the expiry of a sibling can change the value. Read the key again then.", schema: {type: string, format: date-time}}
    ContentEncoding: {description: "The stored encoding, or `gzip` if the node compressed the response.", schema: {type: string}}
    Location: {description: The percent-encoded path of the new object., schema: {type: string}}
    Version: {description: "In a consistent bucket type, the version that the request created or found. Versions rise with every write of the key.", schema: {type: string, pattern: "^[1-9][0-9]*$"}}
    Outcome: {description: "For a failed write in a consistent bucket type. `unknown` means that the write may have taken effect, or may do so later.", schema: {type: string, enum: [not-applied, unknown]}}
    Warning: {description: "Warnings about parameters or properties that have no effect, or about a result that may be wrong, with suggested corrections.", schema: {type: string, maxLength: 1024}}
    Session: {description: "The token for the session's next request for this key, or `new` for a batch. It is present only if the request had a session.", schema: {type: string, pattern: "^[A-Za-z0-9_-]+$"}}
    Owner: {description: "The advertised `host:port` of an owner of the key. It is present only if the node that responds is not an owner. A request to that address saves one network hop.", schema: {type: string}}
    RetryAfter: {description: The number of seconds to wait before retrying., schema: {type: string, const: "1"}}

  responses:
    Value:
      description: The value, or the result of resolving its siblings. With `format=json`, the body is a `BatchAnswer`.
      headers:
        X-Cartwheel-Version: {$ref: "#/components/headers/Version"}
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Cache-Control: {description: "Set to `no-store` with `format=json` and on reads in a consistent bucket type, and otherwise to `no-cache`, with `private` if the node checks tokens.", schema: {type: string}}
        Vary: {$ref: "#/components/headers/Vary"}
        Link: {$ref: "#/components/headers/Link"}
        Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
        X-Cartwheel-Refresh-At: {$ref: "#/components/headers/RefreshAt"}
      content: {"*/*": {}}
    Siblings:
      description: |
        The key has siblings. The body is either a list of their vtags, or a multipart message with each value
        unchanged.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Vary: {$ref: "#/components/headers/Vary"}
        X-Cartwheel-Refresh-At: {$ref: "#/components/headers/RefreshAt"}
        Location: {$ref: "#/components/headers/Location"}
      content: {text/plain: {}, multipart/mixed: {}}
    NotModified:
      description: The object has not changed since the client read it.
      headers:
        X-Cartwheel-Version: {$ref: "#/components/headers/Version"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        ETag: {$ref: "#/components/headers/ETag"}
        Cache-Control: {description: "Set to `no-store` with `format=json` and on reads in a consistent bucket type, and otherwise to `no-cache`, with `private` if the node checks tokens.", schema: {type: string}}
        Vary: {$ref: "#/components/headers/Vary"}
    NotFound:
      description: The key, the vtag or the bucket type does not exist.
      headers:
        X-Cartwheel-Version: {$ref: "#/components/headers/Version"}
        X-Cartwheel-Outcome: {$ref: "#/components/headers/Outcome"}
        ETag: {$ref: "#/components/headers/ETag"}
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Riak-Deleted: {$ref: "#/components/headers/Deleted"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/KeyError"}}}
    UnknownType:
      description: The bucket type does not exist.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/KeyError"}}}
    NotAcceptable:
      description: |
        The stored value does not match Accept, Accept-Charset or Accept-Encoding. To read siblings as JSON, use
        `format=json`.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}, X-Cartwheel-Session: {$ref: "#/components/headers/Session"}, X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}, X-Cartwheel-Version: {$ref: "#/components/headers/Version"}, ETag: {$ref: "#/components/headers/ETag"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    Stored:
      description: |
        The value was stored. With `returnbody`, this status means that the value is empty (the response then has the
        headers of a read), or that it was deleted concurrently.
      headers:
        X-Cartwheel-Version: {$ref: "#/components/headers/Version"}
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Riak-Deleted: {$ref: "#/components/headers/Deleted"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Vary: {$ref: "#/components/headers/Vary"}
        Link: {$ref: "#/components/headers/Link"}
        Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
        X-Cartwheel-Refresh-At: {$ref: "#/components/headers/RefreshAt"}
        Location: {$ref: "#/components/headers/Location"}
    Created:
      description: The value was stored under the key in `Location`. The body is empty unless `returnbody` is set.
      headers:
        X-Cartwheel-Version: {$ref: "#/components/headers/Version"}
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Cache-Control: {description: "Set to `no-store` with `format=json` and on reads in a consistent bucket type, and otherwise to `no-cache`, with `private` if the node checks tokens.", schema: {type: string}}
        Vary: {$ref: "#/components/headers/Vary"}
        Link: {$ref: "#/components/headers/Link"}
        Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
        X-Cartwheel-Refresh-At: {$ref: "#/components/headers/RefreshAt"}
        Location: {$ref: "#/components/headers/Location"}
      content: {"*/*": {}}
    Deleted:
      description: A tombstone was written.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}, X-Cartwheel-Session: {$ref: "#/components/headers/Session"}, X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}, X-Cartwheel-Version: {$ref: "#/components/headers/Version"}}
    TypedValue:
      description: The value, which is the result of all operations that the replicas have seen.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
      content: {application/json: {schema: {$ref: "#/components/schemas/TypedValue"}}}
    TypedCreated:
      description: The operation was applied to the key in `Location`. The body is empty unless `returnbody` is set.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
        Location: {$ref: "#/components/headers/Location"}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/TypedValue"}}}
    TypedNotFound:
      description: The key has no value (JSON), or the bucket type does not exist and is not a built-in type (text).
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
      content:
        text/plain: {}
        application/json:
          schema:
            type: object
            required: [error]
            additionalProperties: false
            properties: {type: {$ref: "#/components/schemas/DataType"}, error: {type: string, description: "`notfound` if the key has no value."}}
    Counter:
      description: The value of the counter as a decimal number, without a line break.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
      content: {text/plain: {}}
    Updated:
      description: |
        The operation was applied. If the request asked for the value, a warning says why there is none to return.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
    CounterRedirect:
      description: The bucket type is `default`, which has only the counters at `Location`. Nothing was read or changed.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, Location: {schema: {type: string}}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    WrongDataType:
      description: |
        With 403, the bucket type has no data type, or the caller may not create the built-in type. With 409, the key
        has a value of another type, the bucket does not accept plain values, or the bucket of a counter does not keep
        siblings. Nothing was changed.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/KeyError"}}}
    NotPresent:
      description: The operation has no context and removes an element or field that does not exist. Nothing was changed.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    ConditionFailed:
      description: The object does not satisfy the request's conditional headers. The status 409 can also mean that the object has too many siblings, or that its bucket has a data type and accepts no plain values. With the outcome `unknown`, it means that a linearizable key may have forgotten an earlier attempt of the write.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}, X-Cartwheel-Session: {$ref: "#/components/headers/Session"}, X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}, X-Cartwheel-Version: {$ref: "#/components/headers/Version"}, X-Cartwheel-Outcome: {$ref: "#/components/headers/Outcome"}, ETag: {$ref: "#/components/headers/ETag"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/KeyError"}}}
    ContextRequired:
      description: The bucket has `require_context`, a value exists, and the write has no context.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}, X-Cartwheel-Session: {$ref: "#/components/headers/Session"}, X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}, X-Cartwheel-Version: {$ref: "#/components/headers/Version"}, X-Cartwheel-Outcome: {$ref: "#/components/headers/Outcome"}, ETag: {$ref: "#/components/headers/ETag"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/KeyError"}}}
    Refused:
      description: The request is malformed or too large, and nothing was stored. The body explains what to change.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}, X-Cartwheel-Session: {$ref: "#/components/headers/Session"}, X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}, X-Cartwheel-Version: {$ref: "#/components/headers/Version"}, X-Cartwheel-Outcome: {$ref: "#/components/headers/Outcome"}, ETag: {$ref: "#/components/headers/ETag"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/KeyError"}}}
    Unsatisfied:
      description: |
        The quorum was not reached, the request timed out, or the node cannot serve requests at the moment. The body
        states whether a failed write may still become visible, and whether a smaller quorum can succeed.
        A request that the admission control refuses, because of an overload or a hot key, has the code `overloaded` and no effect.
      headers:
        X-Cartwheel-Refused: {description: "The admission control has not started the request, so it had no effect.", schema: {type: string, enum: ["true"]}}
        X-Cartwheel-Outcome: {$ref: "#/components/headers/Outcome"}
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        X-Cartwheel-Session: {$ref: "#/components/headers/Session"}
        X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/KeyError"}}}
    Error:
      description: An error with a message that describes the problem.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, Retry-After: {$ref: "#/components/headers/RetryAfter"}, X-Cartwheel-Outcome: {$ref: "#/components/headers/Outcome"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    Names:
      description: |
        The names, or their count. A stream is a sequence of JSON objects, and its last object contains no names. If a stream
        fails, the node sends an object with an `error` and an opening brace, and closes the connection.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Names"}}}
    IndexResults:
      description: |
        The results, sorted by term and then by key. Each part of a stream is such a JSON object with a single member, and
        the last parts may have `gaps` and a `continuation`. If a stream fails, the node sends a part with an `error`, and closes
        the connection without the final boundary.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/IndexResults"}}, multipart/mixed: {}}
    IndexStates:
      description: The declared indexes, by field.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/IndexStates"}}}
    IndexError:
      description: The request is invalid, the index is being built, or the result cannot be complete. The body names the cause.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    OldBucket:
      description: The bucket's properties, its keys, or both.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/OldBucket"}}}
    Batch:
      description: One result line for each line of the request.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Session: {$ref: "#/components/headers/Session"}, X-Cartwheel-Owner: {$ref: "#/components/headers/Owner"}}
      content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    Feed:
      description: |
        One JSON object per line. With `Accept: text/event-stream`, the same objects are the data of the server-sent events
        `change`, `cursor` and `end`, and each cursor is also the id of its event.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/FeedLine"}}, text/event-stream: {}}
    Drop:
      description: |
        Progress lines. The node sends one line immediately, then two per second, and a final line when the drop ends.
      content:
        application/x-ndjson:
          schema:
            type: object
            required: [before, total, dropped, kept]
            additionalProperties: false
            properties:
              before: {type: string, format: date-time}
              prefix: {type: string, description: The prefix as the node has decoded it. A drop of all keys has none.}
              total: {type: integer, description: The number of keys when the drop started. It is 0 until the keys have been counted.}
              dropped: {type: integer}
              kept: {type: integer, description: The number of keys that were kept because they were written after `before`.}
              done: {type: boolean}
              partial: {type: boolean, description: "The drop has run to its end, but may have left keys or expired values, for the reason in `error`."}
              error: {type: string}
              code: {type: string, description: "The stable code of an error. Paths without /v1 have it only for `may_miss_writes`."}
    Properties:
      description: All properties.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Properties"}}}
    BadProperties:
      description: |
        The body is not a properties object (plain-text response), or some values are invalid (one message per
        property). Nothing was changed.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {text/plain: {}, application/json: {schema: {type: object, additionalProperties: {type: string}}}}
    Changed:
      description: The change is durable on this node, and is being propagated to the other nodes.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
    Types:
      description: The names of all bucket types, including `default`.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {type: object, required: [types], additionalProperties: false, properties: {types: {type: array, items: {type: string}}}}}}
    Resources:
      description: A map from resource names to paths.
      headers: {Link: {schema: {type: string}}, Vary: {$ref: "#/components/headers/Vary"}}
      content: {text/html: {}, application/json: {schema: {type: object, additionalProperties: {type: string}}}}
    Description: {description: The OpenAPI document., content: {application/yaml: {}}}
    Pong: {description: The node is responding., content: {text/html: {}}}
    OK: {description: The check passed., content: {text/plain: {}}}
    Stats:
      description: The statistics.
      headers: {Vary: {$ref: "#/components/headers/Vary"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/Stats"}}}
    Metrics: {description: "The metrics in the Prometheus text format, or in another format that the scraper requests.", headers: {Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}, Vary: {$ref: "#/components/headers/Vary"}}, content: {text/plain: {}}}
    Cluster: {description: This node's view of the cluster., content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}}
    Explanation: {description: The owners of the key and the contents of their replicas., content: {application/json: {schema: {$ref: "#/components/schemas/Explanation"}}}}
    Change: {description: "The current membership change, if any.", content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}}
    Forecast: {description: The effect of the membership change. The status 202 means that the change has started., content: {application/json: {schema: {$ref: "#/components/schemas/Forecast"}}}}
    Ring: {description: The owners of each partition., content: {application/json: {schema: {$ref: "#/components/schemas/Ring"}}}}
    Scrub: {description: The scrub status of each member., content: {application/json: {schema: {$ref: "#/components/schemas/Scrub"}}}}
    DataLoss: {description: The data loss reports., content: {application/json: {schema: {$ref: "#/components/schemas/DataLoss"}}}}
    Nodes: {description: The status of each member., content: {application/json: {schema: {$ref: "#/components/schemas/Nodes"}}}}
    History: {description: The time series and events., content: {application/json: {schema: {$ref: "#/components/schemas/History"}}}}
    Page: {description: A file of the web console., headers: {ETag: {schema: {type: string}}}, content: {text/html: {}, text/css: {}, text/javascript: {}, image/svg+xml: {}}}
    Latencies: {description: Latency samples in microseconds., content: {application/json: {schema: {$ref: "#/components/schemas/Latencies"}}}}

  schemas:
    Level: {description: "A number from 0 to `n_val`, or one of the listed words in lower case. `default` uses the bucket's setting.", anyOf: [{type: integer, minimum: 0}, {type: string, enum: [one, quorum, all, default]}]}
    ZonedLevel: {description: "Like `Level`. `local_quorum` is a majority of the key's owners in the zone of the receiving node, and `each_quorum` is a majority in every zone.", anyOf: [{type: integer, minimum: 0}, {type: string, enum: [one, quorum, all, local_quorum, each_quorum, default]}]}
    Switch: {description: The words are case-insensitive., anyOf: [{type: boolean}, {type: string, enum: ["true", "false", default]}]}
    Routes:
      type: object
      required: [ring_version, members, owners]
      additionalProperties: false
      properties:
        local_quorums: {type: boolean, description: "Present if N counts per zone, or if a bucket or type uses `local_quorum`, so that clients should not leave their zone."}
        ring_version: {type: integer}
        members:
          type: array
          items:
            type: object
            required: [name, id, http, up]
            additionalProperties: false
            properties:
              name: {type: string}
              id: {type: string, description: What the member returns for `/cluster/identity`.}
              http: {type: string, description: The advertised `host:port` of the member's HTTP API. It is empty for a force-removed member.}
              up: {type: boolean}
        owners:
          description: "The owners of each partition at the cluster's default N, as indices into `members`, in the order of the preference list."
          type: array
          items: {type: array, items: {type: integer}}
    Receipt: {type: string, pattern: "^replicas=[0-9]+ primaries=[0-9]+ fallbacks=[0-9]+ durable=[0-9]+ n=[0-9]+ ring=[0-9]+( [a-z_]+=[^ ]+)*$"}
    Error: {type: object, required: [error], additionalProperties: false, properties: {error: {type: string, minLength: 1}}}
    KeyError:
      description: A `BatchAnswer` with `format=json`, and otherwise an `Error`.
      anyOf: [{$ref: "#/components/schemas/BatchAnswer"}, {$ref: "#/components/schemas/Error"}]
    Properties: {type: object, required: [props], additionalProperties: false, properties: {props: {$ref: "#/components/schemas/Props"}}}
    Props:
      type: object
      description: Unknown properties are stored, but have no effect.
      additionalProperties: true
      properties:
        n_val: {type: integer, minimum: 1, maximum: 64}
        allow_mult: {$ref: "#/components/schemas/Bool"}
        last_write_wins: {$ref: "#/components/schemas/Bool"}
        r: {$ref: "#/components/schemas/ZonedPropertyLevel"}
        pr: {$ref: "#/components/schemas/PropertyLevel"}
        w: {$ref: "#/components/schemas/ZonedPropertyLevel"}
        dw: {description: "If `dw` is not set, it is shown as `quorum`, but it never exceeds `w`. Set it to `default` to unset it.", anyOf: [{$ref: "#/components/schemas/ZonedPropertyLevel"}, {type: string, enum: [default]}]}
        dw_follows_w: {type: boolean, description: "A derived property that is true while neither the bucket nor its type sets `dw`. If a client sends it back as true together with `dw` as `quorum`, `dw` stays unset."}
        pw: {$ref: "#/components/schemas/PropertyLevel"}
        rw: {$ref: "#/components/schemas/ZonedPropertyLevel"}
        node_confirms: {$ref: "#/components/schemas/PropertyLevel"}
        notfound_ok: {$ref: "#/components/schemas/Bool"}
        basic_quorum: {$ref: "#/components/schemas/Bool"}
        sloppy_quorum: {$ref: "#/components/schemas/Bool"}
        read_repair: {type: string, enum: [before, after]}
        ttl: {description: "The maximum lifetime of a value after it is written, in seconds or as a duration such as 30m. With 0, values do not expire.", anyOf: [{type: integer, minimum: 0}, {type: string}]}
        require_context: {$ref: "#/components/schemas/Bool"}
        resolve: {type: string, enum: [siblings, lww, union, max, json_merge]}
        datatype: {type: string, enum: [counter, set, gset, map, hll], description: "The data type of all keys. It can be given only when a bucket type is created, which then returns 503 unless all members are up and support data types. It fixes `allow_mult`, `last_write_wins`, `resolve` and `require_context`."}
        consistent: {description: "With true, all keys are linearizable. It can be given only when a bucket type is created."}
        indexes: {description: "An object that maps fields to their `IndexPointers`. A change adds its fields to the declarations, of which there can be 16, and removes the fields that are null. The value null removes all declarations. A value that an older version has stored can be any JSON, and has no effect."}
        changes: {description: "How long the change feed keeps changes, in seconds or as a duration such as 24h. With 0, the feed is off. A value that an older version has stored can be any JSON, and has no effect."}
        max_value_bytes: {description: "The limit for a plain or linearizable value, as an integer from 1 to 8000000. Without it, the limit is 1 MiB, and null resets it. A value that an older version has stored can be any JSON, and has no effect."}
        hll_precision: {description: "With the data type `hll`, an integer from 4 to 16 (default 14) that can be lowered but never raised. Otherwise any value is stored, without effect."}
    ZonedPropertyLevel: {anyOf: [{type: integer, minimum: 0}, {type: string, enum: [one, quorum, all, local_quorum, each_quorum]}]}
    PropertyLevel: {anyOf: [{type: integer, minimum: 0}, {type: string, enum: [one, quorum, all]}]}
    Bool: {description: "Responses always use a JSON boolean. Requests may also use the strings \"true\" and \"false\", or a number, where any number above 0 is true.", anyOf: [{type: boolean}, {type: string, enum: ["true", "false"]}, {type: integer}]}
    Names:
      type: object
      additionalProperties: false
      properties:
        keys: {type: array, items: {type: string}}
        objects: {type: array, items: {$ref: "#/components/schemas/BatchAnswer"}}
        buckets: {type: array, items: {type: string}}
        count: {type: integer, minimum: 0}
        continuation: {type: string}
        gaps: {$ref: "#/components/schemas/Gaps"}
        error: {type: string}
        code: {type: string, description: "The stable code of an error. Paths without /v1 have it only for `may_miss_writes`."}
    Gaps:
      type: array
      description: Only with `partial=true`. The partitions in which the results of this page or stream may be missing or outdated.
      items: {type: object, required: [partition, reason], additionalProperties: false, properties: {partition: {type: integer}, reason: {type: string}}}
    IndexResults:
      type: object
      additionalProperties: false
      properties:
        keys: {type: array, items: {type: string}}
        results: {type: array, items: {description: One term and its key., type: object, additionalProperties: {type: string}}}
        objects: {type: array, items: {$ref: "#/components/schemas/BatchAnswer"}}
        continuation: {type: string}
        gaps: {$ref: "#/components/schemas/Gaps"}
        error: {type: string, description: Only in a stream.}
        code: {type: string, description: The stable code of an error. Only the /v1 paths have it.}
    IndexPointers: {description: "A JSON Pointer, or a list of pointers whose strings are joined with `|`.", anyOf: [{type: string}, {type: array, items: {type: string}}]}
    IndexStates:
      type: object
      required: [indexes]
      additionalProperties: false
      properties:
        indexes:
          type: object
          additionalProperties:
            type: object
            required: [from, state, done]
            additionalProperties: false
            properties:
              from: {$ref: "#/components/schemas/IndexPointers"}
              state: {type: string, enum: [ready, building, unknown], description: The state is unknown unless a majority of the members responded.}
              done: {type: number, minimum: 0, maximum: 1, description: The mean progress of the members that responded.}
              unreachable: {type: array, items: {type: string}, description: The members that did not respond.}
              inherited: {type: boolean, description: True if the bucket's type declares the index.}
              also_own: {type: boolean, description: True if the bucket declares an inherited index too.}
              paused: {type: array, items: {type: string}, description: The members whose build waits for disk space.}
              count:
                type: object
                description: Only with `count_terms=true`.
                required: [values, with_terms, complete]
                additionalProperties: false
                properties:
                  values: {type: integer, minimum: 0, description: The number of values that were examined.}
                  with_terms: {type: integer, minimum: 0, description: How many of those values have a term.}
                  complete: {type: boolean, description: False if only a sample of the bucket was examined.}
                  problem: {type: string, description: What is probably wrong with the declaration or the values.}
    OldBucket:
      type: object
      additionalProperties: false
      properties:
        props: {$ref: "#/components/schemas/Props"}
        keys: {type: array, items: {type: string}}
        objects: {type: array, items: {$ref: "#/components/schemas/BatchAnswer"}}
        count: {type: integer, minimum: 0}
        continuation: {type: string}
        gaps: {$ref: "#/components/schemas/Gaps"}
        error: {type: string}
        code: {type: string, description: Only for the error `may_miss_writes`.}
    DataType: {type: string, enum: [counter, set, gset, map, hll]}
    Operation:
      description: |
        For a counter, an integer, `"increment"`, `"decrement"`, or an object with one of the members `increment` and
        `decrement`. For the other types, an object with the members that the type supports.
      anyOf:
        - {type: integer}
        - {type: string, enum: [increment, decrement]}
        - type: object
          additionalProperties: false
          properties:
            increment: {type: integer}
            decrement: {type: integer}
            add: {type: string, description: "An element to add to a set, gset or hll."}
            add_all: {type: array, items: {type: string}}
            remove: {description: "An element of a set, or one or several field names of a map.", anyOf: [{type: string}, {type: array, items: {type: string}}]}
            remove_all: {type: array, items: {type: string}, description: The elements to remove from a set.}
            merge: {type: string, contentEncoding: base64, description: The `sketch` of another hll. It must not lower the precision of an existing sketch.}
            update:
              anyOf: [{type: object, additionalProperties: true}, {type: array, items: {type: object, additionalProperties: true}}]
              description: |
                An operation for each field of a map. A field's name ends with `_counter`, `_set`, `_map`, `_register`
                (whose operation is a string) or `_flag` (whose operation is `"enable"` or `"disable"`).
                For a set, gset or hll, another operation or a list of operations.
            context: {type: string, description: "The context of a read of this set or map. The removals then affect only what that read has seen. Other types ignore it."}
    TypedValue:
      type: object
      required: [type, value]
      additionalProperties: false
      properties:
        type: {$ref: "#/components/schemas/DataType"}
        value:
          description: "An integer for a counter or hll, the elements in byte order for a set or gset, or the fields of a map."
          anyOf: [{type: integer}, {type: array, items: {type: string}}, {type: object, additionalProperties: true}]
        context: {type: string, description: Only sets and maps have a context. Send it with an operation that removes something.}
        sketch: {type: string, contentEncoding: base64, description: "The sketch of an hll, with `include_sketch=true`."}
    BatchLine:
      type: object
      required: [op, key]
      additionalProperties: false
      properties:
        op: {type: string, enum: [get, put, delete, update]}
        update: {$ref: "#/components/schemas/Operation"}
        key: {type: string, minLength: 1}
        value: {type: string, description: The value of a put. A put must have either this field or `base64`.}
        base64: {type: string, contentEncoding: base64}
        content_type: {type: string, description: "The default is `text/plain; charset=utf-8` for `value`, and `application/octet-stream` for `base64`."}
        content_encoding: {type: string}
        expires: {type: string, description: "When the value expires, in the same format as `X-Cartwheel-Expires`."}
        link: {type: string}
        meta: {type: object, additionalProperties: {type: string}}
        indexes:
          type: object
          additionalProperties: {anyOf: [{type: string}, {type: integer}, {type: array, items: {anyOf: [{type: string}, {type: integer}]}}]}
        context: {type: string, description: "The context for a put, delete or update."}
        if_match: {type: string, description: "For a put or delete in a consistent bucket type, the version that the key must have, or `*` for any value."}
        if_none_match: {type: string, description: "For a put or delete in a consistent bucket type, a version that the key must not have, or `*` for no value."}
        session: {type: string, description: "The session tokens of the key, as in `X-Cartwheel-Session`."}
        request_id: {type: string, description: "The request id for a put, delete or update. A retry with the same id is not stored a second time.", pattern: "^([0-9A-Fa-f]{32}|[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12})$"}
    BatchAnswer:
      type: object
      required: [status]
      additionalProperties: false
      properties:
        term: {type: string, description: Only in the results of an index query.}
        key: {type: string, description: Absent if the request line had no readable key.}
        status: {type: integer, enum: [200, 204, 300, 400, 401, 403, 404, 408, 409, 412, 413, 414, 415, 421, 422, 426, 428, 429, 431, 500, 503]}
        error: {type: string}
        code: {type: string, description: "The stable code of an error. Outside /v1, only the results of batches, lists, queries and feeds have it."}
        context: {type: string, description: "After a put, the context is returned only if the new value has no siblings."}
        receipt: {$ref: "#/components/schemas/Receipt"}
        deleted: {type: boolean}
        etag: {type: string}
        version: {type: string, pattern: "^[1-9][0-9]*$", description: The same as the header `X-Cartwheel-Version`.}
        outcome: {type: string, enum: [not-applied, unknown], description: The same as the header `X-Cartwheel-Outcome`.}
        session: {type: string, description: "The next session token, if the batch line had a session."}
        warning: {type: string, description: "For a batch line, the same as the header `X-Cartwheel-Warning`."}
        siblings: {type: array, items: {$ref: "#/components/schemas/BatchValue"}}
        refresh_at: {type: string, description: "As in the header `X-Cartwheel-Refresh-At`."}
        vtag: {type: string, description: Absent if the value was resolved from siblings.}
        last_modified: {$ref: "#/components/schemas/BatchValue/properties/last_modified"}
        content_type: {$ref: "#/components/schemas/BatchValue/properties/content_type"}
        content_encoding: {$ref: "#/components/schemas/BatchValue/properties/content_encoding"}
        expires: {$ref: "#/components/schemas/BatchValue/properties/expires"}
        link: {$ref: "#/components/schemas/BatchValue/properties/link"}
        meta: {$ref: "#/components/schemas/BatchValue/properties/meta"}
        indexes: {$ref: "#/components/schemas/BatchValue/properties/indexes"}
        type: {$ref: "#/components/schemas/DataType"}
        sketch: {$ref: "#/components/schemas/TypedValue/properties/sketch"}
        value:
          description: A string for a plain value. If the result has the field `type`, the value of that data type as JSON.
          anyOf: [{$ref: "#/components/schemas/BatchValue/properties/value"}, {$ref: "#/components/schemas/TypedValue/properties/value"}]
        base64: {$ref: "#/components/schemas/BatchValue/properties/base64"}
        json: {$ref: "#/components/schemas/BatchValue/properties/json"}
    FeedLine:
      anyOf:
        - description: An event. It has the fields of a batch's get, except for `receipt` and `error`, and has values only with `values=true`.
          allOf: [{$ref: "#/components/schemas/BatchAnswer"}, {required: [key], properties: {key: {type: string}, status: {enum: [200, 300, 404, 409]}}}]
        - description: A cursor. A client stores it once it has handled all earlier lines.
          type: object
          required: [cursor]
          additionalProperties: false
          properties:
            cursor: {type: string, minLength: 1}
            caught_up: {type: boolean, description: The client has got all changes that a majority of their owners acknowledged before its request.}
            waiting: {type: string, description: "What blocks the feed, if anything does."}
        - description: The last line of a feed that has failed.
          type: object
          required: [error, status]
          additionalProperties: false
          properties:
            error: {type: string}
            code: {type: string, description: The stable code of an error. Only the /v1 paths have it.}
            status: {type: integer, description: The status that a new request would probably get.}
    BatchValue:
      type: object
      required: [vtag, last_modified, content_type]
      additionalProperties: false
      properties:
        vtag: {type: string}
        last_modified: {type: string, description: In the same format as the Last-Modified header.}
        content_type: {type: string}
        content_encoding: {type: string}
        expires: {type: string, description: "When the value expires, in the same format as `X-Cartwheel-Expires`."}
        link: {type: string}
        meta: {type: object, additionalProperties: {type: string}}
        indexes: {type: object, additionalProperties: {type: array, items: {type: string}}}
        value: {type: string, description: "Present if the value is valid UTF-8. A value above 1 MiB is in `base64` instead if more than an eighth of its bytes are control characters."}
        json: {description: "With `inline_json=true`, a value that is valid JSON and has a JSON content type."}
        base64: {type: string, contentEncoding: base64}
    Stats:
      type: object
      required: [nodename, riak_kv_version, riak_core_version, cartwheel_version, ring_members, ring_num_members, node_gets_total, node_puts_total, read_repairs_total, storage_fenced]
      additionalProperties: false
      properties:
        nodename: {type: string}
        riak_kv_version: {type: string, description: The version of Riak KV whose API Cartwheel follows.}
        riak_core_version: {type: string}
        cartwheel_version: {type: string}
        ring_members: {type: array, items: {type: string}}
        ring_num_members: {type: integer}
        node_gets_total: {type: integer}
        node_puts_total: {type: integer, description: "The number of writes, including deletes and updates of data types."}
        read_repairs_total: {type: integer}
        storage_fenced: {type: boolean, description: True if this node's store is in read-only mode.}
    Cluster:
      type: object
      required: [cluster, node, version, durability, cores, ring_version, settled, ready, partitions, n, members, repair, verdict]
      additionalProperties: false
      properties:
        cluster: {type: string}
        node: {type: string}
        version: {type: string}
        durability: {type: string, enum: [fsync, os], description: "With `fsync`, a replica acknowledges a write once it is on disk. With `os`, it does so once the write is in the page cache."}
        cores: {type: integer, description: The number of CPU cores that the node may use.}
        memory_limit: {type: integer, description: The node's memory limit in bytes.}
        ring_version: {type: integer}
        settled: {type: boolean, description: True if no membership change is in progress.}
        ready: {type: boolean}
        not_ready: {type: string, description: The reason why the node is not ready.}
        fenced: {type: string, description: The reason why the node's store is in read-only mode.}
        partitions: {type: integer}
        n: {type: integer, description: "The cluster's N. During a change of N, this is the N that reads use."}
        per_zone: {type: boolean, description: Present if every zone has `n` replicas of every key.}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        repair: {$ref: "#/components/schemas/Repair"}
        reaping: {$ref: "#/components/schemas/Reaping"}
        versions: {$ref: "#/components/schemas/Versions"}
        risks: {type: array, description: "The risks, with the most serious first.", items: {$ref: "#/components/schemas/Risk"}}
        verdict: {$ref: "#/components/schemas/Verdict"}
    Tombstones:
      type: object
      required: [tombstones, expiring, complete, waits, members]
      additionalProperties: false
      properties:
        tombstones: {type: integer, description: The number of deleted keys whose tombstones have not been reaped.}
        expiring: {type: integer, description: "The number of keys that have a value with an expiry time, whether or not it has passed."}
        oldest: {type: string, format: date-time, description: A lower bound for the time of the oldest tombstone.}
        complete: {type: boolean, description: True if all members have responded and have finished counting.}
        waits: {type: array, items: {type: string}, description: The reasons why tombstones have not been reaped yet.}
        members: {type: array, items: {$ref: "#/components/schemas/Reaping"}}
    Risk:
      type: object
      description: A condition that causes no errors now, but can cause data loss or failed requests when something fails. The kinds `overload` and `hot_key` instead report that members have refused requests in the last ten seconds, and `crashes` and `flaps` report repeated outages in the last 30 minutes.
      required: [state, kind, what, do]
      additionalProperties: false
      properties:
        state: {type: string, enum: [trouble, warning]}
        kind: {type: string}
        what: {type: string}
        do: {type: string}
    Versions:
      type: object
      required: [text, mixed, members, downgrade]
      additionalProperties: false
      properties:
        text: {type: string}
        mixed: {type: boolean}
        members:
          type: object
          description: The version of each member, by name. Members that do not respond are omitted.
          additionalProperties:
            type: object
            required: [version]
            additionalProperties: false
            properties:
              version: {type: string, description: The member's version.}
              formats:
                type: object
                description: The newest formats that the member supports.
                additionalProperties: false
                properties: {protocol: {type: integer}, disk: {type: integer}, ring: {type: integer}}
        downgrade:
          type: object
          required: [to, state, reasons]
          additionalProperties: false
          properties:
            to: {type: string}
            state: {type: string, enum: [open, limited, closed]}
            reasons: {type: array, items: {type: string}}
    Reaping:
      type: object
      description: The tombstones and expiring values on one node. For a member that did not respond, only `name` is set.
      additionalProperties: false
      properties:
        name: {type: string}
        counted: {type: boolean, description: "False if the node has not finished counting, so the real numbers may be higher."}
        tombstones: {type: integer}
        expiring: {type: integer}
        leads:
          type: object
          description: The same counts for only the partitions in which this node is the first owner.
          additionalProperties: false
          properties: {tombstones: {type: integer}, expiring: {type: integer}, oldest: {type: string, format: date-time}}
        reaped: {type: integer, description: The number of records reaped since the node started.}
        set_aside: {type: integer, description: "The number of records quarantined since the node started, because their values may have been deleted and reaped on other nodes."}
        reap_after_seconds: {type: number, description: The minimum time that a tombstone is kept. -1 means that tombstones are never reaped.}
        objection: {type: string, description: The reason why this node currently blocks tombstone reaping.}
        failure: {type: string, description: The reason why this node's last attempt at reaping or revalidation failed.}
    Verdict:
      type: object
      description: |
        The health of the whole cluster, based on this node's own observations and on the reports of the other members.
      required: [state, text, findings]
      additionalProperties: false
      properties:
        state: {$ref: "#/components/schemas/State"}
        text: {type: string, description: A one-sentence summary of the most serious finding.}
        zone_lag_seconds: {type: object, description: "For each zone, how long a replica there is known to have been missing writes, 0 if the zone is in sync, or -1 if that is unknown. Absent without zones.", additionalProperties: {type: integer}}
        peers: {type: object, description: "The state of each member's connections to other nodes, by member name. Absent if TLS is not used.", additionalProperties: {$ref: "#/components/schemas/Peers"}}
        auth: {type: object, description: "The authentication state of each member, by member name. Absent if no member checks tokens.", additionalProperties: {$ref: "#/components/schemas/Auth"}}
        findings:
          type: array
          description: The problems that were found, with the most serious first.
          items:
            type: object
            required: [state, kind, what, do]
            additionalProperties: false
            properties:
              state: {$ref: "#/components/schemas/State"}
              kind: {type: string, enum: [data_loss, not_ready, away, silent, link, fenced, disk, certificate, settings, clock, tokens, audit, paused, unsure, behind, strays, comparing, changing]}
              member: {type: string, description: The member that the finding is about.}
              since: {type: string, format: date-time, description: "When the problem started, as far as this node can determine."}
              lasting: {type: boolean, description: "Present if the outage is permanent, or if a whole zone has been down ever since this node started."}
              what: {type: string}
              do: {type: string, description: The recommended action.}
    Peers:
      type: object
      additionalProperties: false
      properties:
        plain: {type: array, items: {type: string}, description: The members to which this member is connected without TLS.}
        refusals:
          type: array
          description: The connections between this member and other nodes that were refused in the last minute.
          items:
            type: object
            required: [peer, reason, why, last]
            additionalProperties: false
            properties:
              peer: {type: string, description: The address of the other node.}
              reason: {type: string, description: "The same value as in the metric's `reason` label, or `by_peer` if the other node refused the connection."}
              why: {type: string}
              last: {type: string, format: date-time}
    Auth:
      type: object
      required: [mode, tokens]
      additionalProperties: false
      properties:
        mode: {type: string, enum: ["off", observe, require], description: The authentication mode of the member.}
        tokens: {type: integer}
        digest: {type: string, description: A digest of the tokens. Members that have the same tokens have the same digest.}
        error: {type: string, description: The reason why the member could not load its tokens file.}
        audit_error: {type: string, description: The reason why the member cannot write its audit log.}
        observed:
          type: array
          description: The clients that the member served in the last hour, but would have rejected if it required tokens.
          items:
            type: object
            required: [address, why, requests, last]
            additionalProperties: false
            properties:
              name: {type: string, description: The name of the client's token.}
              address: {type: string}
              why: {type: string}
              requests: {type: integer}
              last: {type: string, format: date-time}
    State: {type: string, enum: [well, mending, trouble], description: "`well` means healthy. `mending` means that the cluster is repairing itself. `trouble` means that the cluster is degraded and an operator must act."}
    Repair:
      type: object
      description: |
        The state of hinted handoff and anti-entropy on the node. Owners and peers are identified by name and UUID.
      required: [hints_pending, hints, dirty, unsure, rebuilding, strays, exchanges, rate_per_second, yielding, verified]
      additionalProperties: false
      properties:
        hints_pending: {type: integer}
        hints:
          type: [array, "null"]
          description: The hints that the node holds, by owner. `error` is the error of the last delivery attempt.
          items:
            type: object
            required: [owner, uuid, count, bytes]
            additionalProperties: false
            properties: {owner: {type: string}, uuid: {type: string}, count: {type: integer}, bytes: {type: integer}, error: {type: string}}
        dirty:
          type: [array, "null"]
          description: |
            The partitions that need repair, by owner. The owner missed writes for which no hint exists, so anti-entropy
            handles these partitions first.
          items:
            type: object
            required: [owner, uuid, partitions]
            additionalProperties: false
            properties: {owner: {type: string}, uuid: {type: string}, partitions: {type: array, items: {type: integer}}}
        unsure: {type: [array, "null"], items: {type: integer}, description: "The partitions that the node is recovering. It may lack acknowledged writes in them, so it does not serve reads for them yet."}
        rebuilding: {type: integer, description: "The number of partitions whose Merkle trees are being rebuilt. Until then, anti-entropy cannot compare these partitions, and their misplaced records are not counted."}
        strays:
          type: object
          description: |
            The number of misplaced records, which the node stores but does not own, and the reason why they cannot be
            moved to their owners yet.
          required: [records]
          additionalProperties: false
          properties: {records: {type: integer}, waiting: {type: string}}
        exchanges: {type: integer, description: The number of anti-entropy sessions in progress.}
        rate_per_second: {type: number, description: The number of objects per second that repair may currently transfer.}
        yielding: {type: boolean, description: True if repair is throttled to leave capacity for client requests.}
        verified:
          type: [array, "null"]
          description: |
            The progress of anti-entropy with each peer. `partitions` is the number of partitions shared with the peer.
            `never` is how many of them have not been verified since this node started, or since a member went down or
            came back. `oldest_seconds` is the age of the oldest verification among the rest.
          items:
            type: object
            required: [peer, uuid, partitions, never, oldest_seconds]
            additionalProperties: false
            properties: {peer: {type: string}, uuid: {type: string}, partitions: {type: integer}, never: {type: integer}, oldest_seconds: {type: number}}
    Member:
      type: object
      required: [name, uuid, status, alive, storage, calls, zone, weight, http, peer, partitions, share]
      additionalProperties: false
      properties:
        name: {type: string}
        uuid: {type: string}
        status: {type: string, enum: [joining, member, leaving, removed], description: A member is `leaving` until it has handed off all its data. A force-removed member is `removed` until other members have taken over its partitions.}
        alive: {type: boolean}
        storage: {type: string, enum: [ok, down]}
        calls: {type: string, enum: [ok, open], description: "`open` means that the circuit breaker is open. This node sends no requests to the member, because recent requests received no response."}
        zone: {type: string}
        weight: {type: integer}
        http: {type: string}
        peer: {type: string}
        partitions: {type: integer, description: The number of partitions of which the member owns a replica.}
        share: {type: number, minimum: 0, maximum: 1}
        replaced_by: {type: string, description: "The name of the node that is replacing this removed member. If that node has taken over the name, `name` is the member's UUID."}
        default_allow_mult: {type: boolean, description: "The member's `--default-allow-mult` setting. The cluster's default changes only when all members have the same setting. Absent if the member has not reported it."}
        scheme: {type: string, enum: [http, https], description: "The scheme of the member's HTTP address. If the member accepts both, this is the scheme of the current request."}
        tls:
          type: object
          description: Absent if the member has no certificates or does not respond.
          required: [mode, serial, expires, issuer, authority_expires, trusts]
          additionalProperties: false
          properties:
            mode: {type: string, enum: [plain, prefer, require]}
            serial: {type: string}
            expires: {type: string, format: date-time}
            issuer: {type: string}
            authority_expires: {type: string, format: date-time}
            valid_from: {type: string, format: date-time, description: The start of the certificate's validity.}
            authority_valid_from: {type: string, format: date-time, description: The start of the CA certificate's validity.}
            http_valid_from: {type: string, format: date-time, description: "The start of the validity of `--http-cert`, if it is set."}
            http_expires: {type: string, format: date-time, description: "The expiry time of `--http-cert`, if it is set."}
            trusts: {type: array, items: {type: string}, description: "The names of the certificate authorities that the member trusts, up to 8."}
            reload_error: {type: string, description: The reason why the member could not load its current certificate files.}
            plain_clients:
              type: object
              description: |
                In the mode `prefer`, up to 16 hosts that connected without TLS in the last 10 minutes, each with the
                time when it last did so.
              additionalProperties: {type: string, format: date-time}
    Explanation:
      type: object
      required: [type, bucket, key, partition, ring_version, n_val, n, preference, owners, read, write]
      additionalProperties: false
      properties:
        type: {type: string}
        bucket: {type: string}
        key: {type: string}
        partition: {type: integer}
        ring_version: {type: integer}
        n_val: {type: integer}
        per_zone: {type: boolean, description: True if every zone has `n_val` replicas.}
        n: {type: integer}
        consistent: {type: boolean, description: True if the key is linearizable.}
        preference: {type: array, items: {type: string}, description: "The key's preference list, which contains all members and starts with the owners."}
        read: {$ref: "#/components/schemas/Outlook"}
        write: {$ref: "#/components/schemas/Outlook"}
        owners:
          type: array
          items:
            type: object
            required: [name, uuid, alive]
            additionalProperties: false
            properties:
              name: {type: string}
              uuid: {type: string}
              alive: {type: boolean}
              error: {type: string}
              missing: {type: boolean}
              digest: {type: string}
              ballot: {type: string, description: "For a linearizable key, the latest proposal that the owner has accepted."}
              version: {type: string, description: "For a linearizable key, the version in that proposal, which a majority may not have chosen."}
              clock: {type: array, items: {$ref: "#/components/schemas/Dot"}}
              siblings:
                type: array
                items:
                  type: object
                  required: [vtag, dot, time, bytes]
                  additionalProperties: false
                  properties:
                    vtag: {type: string}
                    dot: {$ref: "#/components/schemas/Dot"}
                    time: {type: string, format: date-time}
                    deleted: {type: boolean, description: True for a tombstone or an expired value.}
                    expires: {type: string, format: date-time}
                    content_type: {type: string}
                    bytes: {type: integer}
    Outlook:
      type: object
      description: |
        The predicted outcome of a request for the key at this moment. The prediction uses the quorums in the query, or
        otherwise those of the bucket.
      required: [ok, asked, stand_ins]
      additionalProperties: false
      properties:
        ok: {type: boolean}
        perhaps: {type: boolean, description: True if the outcome depends on whether the fallback nodes hold a replica of the key.}
        asked: {type: array, items: {type: string}, description: "The owners that would respond. For a read, only as many owners as the read needs are listed."}
        stand_ins: {type: array, items: {type: string}, description: The fallback nodes that the request would use.}
        level: {type: string, description: The quorum that would not be reached.}
        got: {type: integer}
        want: {type: integer}
        may_miss: {type: array, items: {type: string}, description: The vtags of values that are on so few owners that a read may miss them.}
    Ring:
      type: object
      required: [cluster, ring_version, n, members, owners]
      additionalProperties: false
      properties:
        cluster: {type: string}
        ring_version: {type: integer}
        n: {type: integer}
        members: {type: array, items: {type: string}}
        owners: {type: array, description: "The owners of each partition in preference order, as indexes into `members`.", items: {type: array, items: {type: integer}}}
    Figure: {type: [number, "null"]}
    DataLoss:
      type: object
      required: [reports]
      additionalProperties: false
      properties:
        reports:
          type: array
          description: The reports, with the oldest first.
          items:
            type: object
            required: [id, time, member, cause, certain, what, acknowledged]
            additionalProperties: false
            properties:
              id: {type: string}
              time: {type: string, format: date-time}
              member: {type: string, description: The name of the member that lost its replicas.}
              cause: {type: string, description: "One of corruption, store_lost, rolled_back, removed, unclean_stop, properties_lost and reports_lost. Later versions may add causes."}
              certain: {type: boolean, description: "True if no other replica existed. Otherwise only recent writes are at risk."}
              what: {type: string, description: A human-readable description of the loss.}
              acknowledged: {type: boolean}
              keys:
                type: array
                description: The paths of the linearizable keys that had two values with the same version, and have lost the earlier value.
                items: {type: string}
              more_keys: {type: boolean, description: "Present if `keys` is incomplete, because it is limited to 64 KiB and to the buckets that the caller may read."}
    Scrub:
      type: object
      required: [members]
      additionalProperties: false
      properties:
        members:
          type: array
          items:
            type: object
            required: [name, partitions, repairing, unrepaired]
            additionalProperties: false
            properties:
              name: {type: string}
              error: {type: string, description: "The reason why the member's status is unavailable, or why its scrub round is not making progress."}
              partitions: {type: integer}
              round: {$ref: "#/components/schemas/ScrubRound"}
              last: {$ref: "#/components/schemas/ScrubRound"}
              repairing: {type: integer, description: The number of partitions that are waiting to be repaired from other members.}
              unrepaired: {type: integer, description: The number of tables and records that are still corrupt.}
              data_loss: {type: integer, description: The number of unacknowledged data loss reports on the member.}
    ScrubRound:
      type: object
      required: [began, forced, done, records, damaged_records, damaged_tables, tables_left]
      additionalProperties: false
      properties:
        began: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        forced: {type: boolean}
        done: {type: integer, description: The number of partitions that the round has checked.}
        records: {type: integer}
        damaged_records: {type: integer}
        damaged_tables: {type: integer}
        tables_left: {type: integer, description: The number of corrupt tables that could not be replaced.}
    Nodes:
      type: object
      required: [now, nodes]
      additionalProperties: false
      properties:
        now: {type: number, description: The current time in Unix seconds.}
        nodes:
          type: array
          description: |
            One entry for each member. A number is null if it is unknown. `seen` is when the member last responded.
            `disk_floor` is the free-space reserve, and
            `disk_recovery_reserve` is the part of the reserve that new partitions may still use.
          items:
            type: object
            required: [name, answers, seen, version, started, memory, disk_used, disk_free, disk_floor, fenced, silent, repair, runs]
            additionalProperties: false
            properties:
              name: {type: string}
              answers: {type: boolean, description: True if the member is currently responding.}
              seen: {$ref: "#/components/schemas/Figure"}
              version: {type: string}
              started: {$ref: "#/components/schemas/Figure"}
              memory: {$ref: "#/components/schemas/Figure"}
              disk_used: {$ref: "#/components/schemas/Figure"}
              disk_free: {$ref: "#/components/schemas/Figure"}
              disk_floor: {$ref: "#/components/schemas/Figure"}
              disk_recovery_reserve: {$ref: "#/components/schemas/Figure"}
              keys: {type: [integer, "null"], description: "The number of keys that the member stores, including tombstones and excluding hints. It is null while the member builds its Merkle trees."}
              data_bytes: {type: [integer, "null"], description: "The size of the stored data, which is `disk_used` plus the recent writes that are only in the write-ahead log."}
              tombstones: {type: [integer, "null"], description: "The number of tombstones that the member stores. It is null until the member has counted them."}
              fenced: {type: string, description: The reason why the member's store is in read-only mode.}
              silent: {type: [array, "null"], items: {type: string}, description: "The members that gossip reports as up, but that do not respond to this member's requests."}
              repair: {$ref: "#/components/schemas/Repair", description: The lists are null for a member that has never responded.}
              runs: {type: [array, "null"], items: {type: string}, description: "The ids of the member's process incarnations, as they appear in the `run` field of a dot."}
    Wish:
      type: object
      additionalProperties: false
      properties:
        join: {type: array, items: {type: string}, description: The nodes to add. They must be waiting to join.}
        leave: {type: array, items: {type: string}, description: The members that hand off their data and then leave the cluster.}
        remove: {type: array, items: {type: string}, description: The members to force-remove because they have failed permanently. The change does not wait for them.}
        weight: {type: object, additionalProperties: {type: integer, minimum: 1, maximum: 100}}
        zone: {type: object, additionalProperties: {type: string}}
        n: {type: integer, minimum: 1, maximum: 64, description: "The cluster's new N, as a total for all zones."}
        n_per_zone: {type: integer, minimum: 1, maximum: 64, description: "The cluster's new N, counted in each zone. It cannot be combined with `n`."}
        plan: {type: boolean, description: Only preview the change.}
        force: {type: boolean, description: "Start the change even if it would otherwise be refused. With `remove`, this also works when a majority of the members is lost."}
    Change:
      type: object
      description: |
        The state of a membership change. `copies_per_second` is the average rate since copying started, and
        `seconds_left` is the estimated time until copying ends. Both are null if they are unknown, or while copying
        is paused.
      required: [ring_version, open, stage, waits, paused, limit, joining, leaving, copies, left, copies_per_second, seconds_left, waiting]
      additionalProperties: false
      properties:
        ring_version: {type: integer}
        open: {type: boolean}
        stage: {type: string, enum: [none, beginning, copying, switching, handover]}
        waits: {type: string, description: What the current or the next membership change is waiting for. Empty if it is not waiting.}
        paused: {type: boolean, description: True if an operator has paused the copying of data.}
        limit: {type: number, description: The maximum number of objects per second that each member copies. 0 means that no operator has set a limit.}
        min_bytes_per_second: {type: integer, description: "The rate that each member allows at least, if an operator has set one."}
        current_limit: {type: number, description: "The objects per second that the responding node allows now, unless copying is paused. Each 4 KiB of a large object count as one object."}
        joining: {type: array, items: {type: string}}
        leaving: {type: array, items: {type: string}}
        copies: {type: integer, description: The number of partition replicas that the new owners must synchronise with the current owners.}
        left: {type: [integer, "null"], description: "How many of `copies` remain, or null if that is unknown."}
        copies_per_second: {$ref: "#/components/schemas/Figure"}
        seconds_left: {$ref: "#/components/schemas/Figure"}
        waiting:
          type: array
          description: The nodes that are waiting to join.
          items:
            type: object
            required: [name, uuid, zone, weight, http]
            additionalProperties: false
            properties:
              name: {type: string}
              uuid: {type: string}
              zone: {type: string}
              weight: {type: integer}
              http: {type: string}
              replaces: {type: string, description: The name of the member that this node replaces.}
              needs:
                type: string
                enum: [commit, replace, nothing]
                description: |
                  What an operator must do: add the node with a membership change, tell it to replace the member that has its
                  name, or nothing.
        replacing:
          type: array
          description: The joining members that are replacing a member. The field is absent if there are none.
          items: {$ref: "#/components/schemas/Replacement"}
        replication: {$ref: "#/components/schemas/Replication"}
    Replication:
      type: object
      description: The cluster's N after a change. The object is absent if the change keeps N.
      required: [n]
      additionalProperties: false
      properties:
        n: {type: integer}
        per_zone: {type: boolean, description: Present if every zone will have `n` replicas of every key.}
    Replacement:
      type: object
      required: [node, replaces]
      additionalProperties: false
      properties:
        node: {type: string, description: The name of the new node.}
        replaces: {type: string, description: The name of the dead member.}
        replaces_uuid: {type: string, description: "The UUID of the dead member, in the progress of a change."}
        risk: {type: string, description: "The possible data loss for which the members will delay the replacement, in the response to a request."}
    Forecast:
      type: object
      description: |
        The predicted effect of a membership change. Partitions are counted with the cluster's default number of
        replicas. Byte counts and durations cover every `n_val`, and are 0 if they are unknown.
      required: [members, copies, least, bytes, seconds, zones, risks, refused]
      additionalProperties: false
      properties:
        members:
          type: array
          items:
            type: object
            required: [name, uuid, zone, weight, before, after, fair, in, out, bytes_in, bytes_out, peak_bytes]
            additionalProperties: false
            properties:
              name: {type: string}
              uuid: {type: string}
              zone: {type: string}
              weight: {type: integer, description: The member's weight after the change. 0 means that the member leaves.}
              before: {type: integer, description: The number of partitions of which the member has a replica before the change.}
              after: {type: integer}
              fair: {type: number, description: The number of partitions that the member would get from its weight alone. Spreading replicas across zones takes priority over weights.}
              in: {type: integer}
              out: {type: integer}
              bytes_in: {type: integer}
              bytes_out: {type: integer}
              peak_bytes: {type: integer, description: "The member's peak disk usage during the change, before it deletes the data that has moved to other members."}
        copies: {type: integer, description: The number of partition replicas that must be copied to a new owner.}
        least: {type: integer, description: The minimum number of copies that any assignment with the same shares would need.}
        bytes: {type: integer}
        seconds: {type: number, description: The estimated duration of the change.}
        zones: {type: array, items: {type: integer}, description: "The number of partitions whose replicas will be spread across 1, 2, ... zones."}
        risks: {type: array, items: {type: string}, description: Human-readable warnings about the change.}
        refused: {type: array, items: {type: string}, description: The reasons why the change is refused unless `force` is set.}
        replication: {$ref: "#/components/schemas/Replication"}
    History:
      type: object
      required: [now, every, columns, series, events]
      additionalProperties: false
      properties:
        now: {type: number, description: The current time in Unix seconds.}
        every: {type: number, description: The number of seconds between rows.}
        columns: {type: array, items: {type: string}, description: "The names of the values in each row. `t` is the time. `reads`, `writes` and `failed` are requests per second. `p50` and `p99` are latencies in milliseconds. `misses` is quorum failures per second, `hints` is the number of stored hints, and `repaired` is replicas repaired per second."}
        series: {type: object, description: "The rows for each member by name, and for the whole cluster under `all`.", additionalProperties: {type: array, items: {type: array, items: {$ref: "#/components/schemas/Figure"}}}}
        events:
          type: array
          items:
            type: object
            required: [t, node, kind, text]
            additionalProperties: false
            properties: {t: {type: number}, node: {type: string}, kind: {type: string, enum: [start, away, back, fenced]}, text: {type: string}}
    Dot:
      type: object
      description: |
        Identifies one write by the process that assigned its version, and a counter. An object's vector clock contains
        the latest dot from each such process.
      required: [run, epoch, counter]
      additionalProperties: false
      properties: {run: {type: string, pattern: "^[0-9a-f]{16}$"}, epoch: {type: integer}, counter: {type: integer}}
    Latencies:
      type: object
      required: [node, reads_us, writes_us, local_reads_us, local_writes_us, writes_of, local_writes_of, taken]
      additionalProperties: false
      properties:
        node: {type: string}
        reads_us: {type: array, items: {type: number}, description: The time from sending a read to another node until its object or digest arrived.}
        writes_us: {type: array, items: {type: number}, description: "The time from sending a write to another node until it was acknowledged. With the durability `fsync`, this includes writing to disk."}
        local_reads_us: {type: array, items: {type: number}, description: "The same as `reads_us`, for this node's own replica."}
        local_writes_us: {type: array, items: {type: number}, description: "The same as `writes_us`, for this node's own replica."}
        writes_of: {type: array, items: {type: integer}, description: A write number for each sample in `writes_us`. Samples with the same number are replicas of the same write.}
        local_writes_of: {type: array, items: {type: integer}, description: A write number for each sample in `local_writes_us`.}
        taken:
          type: object
          description: |
            The number of samples taken since the node started. Compare two responses to find out how many samples are
            new.
          required: [reads, writes, local_reads, local_writes]
          additionalProperties: false
          properties: {reads: {type: integer}, writes: {type: integer}, local_reads: {type: integer}, local_writes: {type: integer}}
