openapi: 3.1.0
info:
  title: Cartwheel
  version: "1"
  summary: A Dynamo-style key-value store with the HTTP conventions of Riak KV.
  description: |
    Every node answers every request for every key.

    Paths are cut at their slashes, then each segment is percent-decoded once, a plus sign being a
    space. Names of types, buckets and keys may hold any bytes, 4096 together. Empty segments mean nothing.

    On every path a method that is not listed is 405 with `Allow`, an unknown one (PATCH) 501; other paths
    are 404, or 501 if Riak has something there (indexes, counters, data types, map/reduce, link walking, search). What a
    web page of another host sends is 403, a name that the node does not know 421. Headers over 256 KiB are 431, an internal error is 500; a node that is overloaded, starting or
    stopping answers 503 with `Retry-After`. Of two faults in one request the one that is found first is answered.

    A node that requires tokens answers 401 with `WWW-Authenticate` without a valid one, 403 if its role or its buckets do
    not allow the request, and 426 if it came without TLS. Operations with an empty `security` need none. A client
    beyond its rate gets 429 with `Retry-After`. docs/operate/tokens.md says which role each operation needs.

    Any response about objects, batches, lists or properties can have the header `X-Cartwheel-Warning`. It names query
    parameters that are unknown or have no effect on the request. It never changes the status or the body.

    Metadata travels in headers whose names are the client's own: `X-Riak-Meta-NAME` (returned in lower case),
    `X-Riak-Index-NAME_bin` and `X-Riak-Index-NAME_int`. An answer to HEAD has the headers of GET.
  license: {name: Apache 2.0, identifier: Apache-2.0}
servers:
  - {url: "http://127.0.0.1:8098", description: The first node of `make run`.}
security:
  - {}
  - bearer: []
  - basic: []
  - certificate: []
tags:
  - {name: objects, description: Values under keys.}
  - {name: lists, description: Names of keys and buckets.}
  - {name: batches, description: Many operations in one request.}
  - {name: properties, description: Of buckets and bucket types.}
  - {name: old paths, description: "The same objects of the type `default`, under the paths of Riak 0.x."}
  - {name: node, description: The node that answers and its cluster.}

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
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/context"}
        - {$ref: "#/components/parameters/requestId"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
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
      summary: Store a value, as PUT does.
      description: The only difference is that `X-Riak-If-Not-Modified` is not looked at.
      parameters: *put
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *putAnswers
    delete:
      operationId: deleteObject
      tags: [objects]
      summary: Delete an object, by a tombstone.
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
    get: {operationId: getTypedObject, tags: [objects], summary: Read an object of a bucket type., parameters: *read, responses: *readAnswers}
    head: {operationId: headTypedObject, tags: [objects], summary: Read the headers of an object of a bucket type., parameters: *read, responses: *readAnswers}
    put:
      operationId: putTypedObject
      tags: [objects]
      summary: Store a value in a bucket type.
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
      summary: Store a value in a bucket type, as PUT does.
      parameters: *put
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *typedPutAnswers
    delete: {operationId: deleteTypedObject, tags: [objects], summary: Delete an object of a bucket type., parameters: *delete, responses: *deleteAnswers}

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
      summary: Store a value, as PUT does.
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
      description: Without `keys` the answer is an empty object.
      parameters: &keyList
        - {$ref: "#/components/parameters/keys"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/continuation"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/listTimeout"}
      responses: &listAnswers
        "200": {$ref: "#/components/responses/Names"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headKeys, tags: [lists], summary: The headers of a list of keys; nothing is listed., parameters: *keyList, responses: &listHeaders {
      "200": {$ref: "#/components/responses/Names"}, "400": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"}}}
    post:
      operationId: storeObject
      tags: [objects]
      summary: Store a value under a key that the node chooses.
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
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/requestId"}
        - {$ref: "#/components/parameters/attempt"}
        - {$ref: "#/components/parameters/idempotencyKey"}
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
      summary: List or count the keys of a bucket of a type.
      parameters: *keyList
      responses: &typedListAnswers
        "200": {$ref: "#/components/responses/Names"}
        "400": {$ref: "#/components/responses/Error"}
        "404": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headTypedKeys, tags: [lists], summary: The headers of a list of keys; nothing is listed., parameters: *keyList, responses: &typedListHeaders {
      "200": {$ref: "#/components/responses/Names"}, "400": {$ref: "#/components/responses/Error"}, "404": {$ref: "#/components/responses/Error"},
      "414": {$ref: "#/components/responses/Error"}}}
    post:
      operationId: storeTypedObject
      tags: [objects]
      summary: Store a value in a bucket type under a key that the node chooses.
      parameters: *store
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses:
        "201": {$ref: "#/components/responses/Created"}
        "204": {$ref: "#/components/responses/Stored"}
        "300": {$ref: "#/components/responses/Siblings"}
        "400": {$ref: "#/components/responses/Refused"}
        "404": {$ref: "#/components/responses/UnknownType"}
        "408": {$ref: "#/components/responses/Refused"}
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
      summary: List or count the buckets that have a key.
      description: Without `buckets` the list is empty.
      parameters: &bucketList
        - {$ref: "#/components/parameters/buckets"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/continuation"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/listTimeout"}
      responses: &bucketListAnswers
        "200": {$ref: "#/components/responses/Names"}
        "400": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headBuckets, tags: [lists], summary: The headers of a list of buckets; nothing is listed., parameters: *bucketList, responses: &bucketListHeaders {
      "200": {$ref: "#/components/responses/Names"}, "400": {$ref: "#/components/responses/Error"}}}

  /types/{type}/buckets:
    parameters:
      - {$ref: "#/components/parameters/type"}
    get: {operationId: listTypedBuckets, tags: [lists], summary: List or count the buckets of a type that have a key., parameters: *bucketList, responses: *typedListAnswers}
    head: {operationId: headTypedBuckets, tags: [lists], summary: The headers of a list of buckets; nothing is listed., parameters: *bucketList, responses: *typedListHeaders}

  /riak:
    get: {operationId: listOldBuckets, tags: [old paths], summary: List or count the buckets that have a key., parameters: *bucketList, responses: *bucketListAnswers}
    head: {operationId: headOldBuckets, tags: [old paths], summary: The headers of a list of buckets; nothing is listed., parameters: *bucketList, responses: *bucketListHeaders}

  /riak/{bucket}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    get:
      operationId: getOldBucket
      tags: [old paths]
      summary: The properties of a bucket, with `keys` its keys too.
      parameters: &oldBucket
        - {$ref: "#/components/parameters/props"}
        - {$ref: "#/components/parameters/keys"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/limit"}
        - {$ref: "#/components/parameters/continuation"}
        - {$ref: "#/components/parameters/sort"}
        - {$ref: "#/components/parameters/encoding"}
        - {$ref: "#/components/parameters/listTimeout"}
      responses:
        "200": {$ref: "#/components/responses/OldBucket"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head:
      operationId: headOldBucket
      tags: [old paths]
      summary: The headers of the properties, or of a list of keys; nothing is listed.
      parameters: *oldBucket
      responses:
        "200": {$ref: "#/components/responses/OldBucket"}
        "400": {$ref: "#/components/responses/Error"}
        "414": {$ref: "#/components/responses/Error"}
    put: {operationId: putOldBucket, tags: [old paths], summary: Change properties of a bucket., requestBody: {$ref: "#/components/requestBodies/Properties"}, responses: &changeAnswers {
      "204": {$ref: "#/components/responses/Changed"}, "400": {$ref: "#/components/responses/BadProperties"}, "408": {$ref: "#/components/responses/Error"}, "409": {$ref: "#/components/responses/Error"},
      "413": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"}, "415": {$ref: "#/components/responses/Error"},
      "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}
    post:
      operationId: storeOldObject
      tags: [old paths]
      summary: Store a value under a key that the node chooses.
      parameters: *store
      requestBody: {$ref: "#/components/requestBodies/Value"}
      responses: *storeAnswers

  /buckets/{bucket}/batch:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    post:
      operationId: batch
      tags: [batches]
      summary: Up to 1,000 gets, puts and deletes of one bucket.
      description: |
        Each line of the body is an operation, each line of the answer what came of it, in the same order.
        The batch is not atomic: each line succeeds or fails for itself, and what others read meanwhile may
        have a part of it. Lines of one key are done one after the other. The parameters hold for every line,
        `timeout` for the whole batch. A malformed line gets a line with status 400 and stores nothing.

        Under an `Idempotency-Key` a batch writes each key only once, and lines have no `request_id`. Conditional
        headers, `X-Riak-Vclock` and `X-Cartwheel-Request-Id` are 400: they would hold for one object.
      parameters: &batch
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
      tags: [batches]
      summary: Up to 1,000 gets, puts and deletes of one bucket of a type.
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

  /buckets/{bucket}:
    parameters:
      - {$ref: "#/components/parameters/bucket"}
    delete:
      operationId: dropBucket
      tags: [objects]
      summary: Delete all keys of a bucket.
      description: |
        Keys that were written after `before` stay, and so do the properties. The drop stops when the client
        hangs up. It is complete only if its last line has `done`. To go on, send `before` of any line to any node.
      parameters: &drop
        - {name: confirm, in: query, required: true, description: The name of the bucket once more., schema: {type: string}}
        - {name: before, in: query, description: "Keys that were written after it stay. Default: now.", schema: {type: string, format: date-time}}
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
      summary: Delete all keys of a bucket of a type.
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
    get: {operationId: getProperties, tags: [properties], summary: The properties of a bucket., responses: &propsAnswers {
      "200": {$ref: "#/components/responses/Properties"}, "414": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headProperties, tags: [properties], summary: The headers of the properties., responses: *propsAnswers}
    put:
      operationId: putProperties
      tags: [properties]
      summary: Change properties of a bucket.
      description: Only those that are named change. A refused value changes nothing.
      requestBody: {$ref: "#/components/requestBodies/Properties"}
      responses: *changeAnswers
    delete: {operationId: resetProperties, tags: [properties], summary: Put the properties of a bucket back to the defaults., responses: {
      "204": {$ref: "#/components/responses/Changed"}, "409": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"},
      "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}

  /types/{type}/buckets/{bucket}/props:
    parameters:
      - {$ref: "#/components/parameters/type"}
      - {$ref: "#/components/parameters/bucket"}
    get: {operationId: getTypedProperties, tags: [properties], summary: The properties of a bucket of a type., responses: &typedPropsAnswers {
      "200": {$ref: "#/components/responses/Properties"}, "404": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headTypedProperties, tags: [properties], summary: The headers of the properties., responses: *typedPropsAnswers}
    put: {operationId: putTypedProperties, tags: [properties], summary: Change properties of a bucket of a type., requestBody: {$ref: "#/components/requestBodies/Properties"}, responses: {
      "204": {$ref: "#/components/responses/Changed"}, "400": {$ref: "#/components/responses/BadProperties"}, "404": {$ref: "#/components/responses/Error"},
      "408": {$ref: "#/components/responses/Error"}, "409": {$ref: "#/components/responses/Error"}, "413": {$ref: "#/components/responses/Error"}, "414": {$ref: "#/components/responses/Error"},
      "415": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}
    delete: {operationId: resetTypedProperties, tags: [properties], summary: Put the properties of a bucket back to those of its type., responses: {
      "204": {$ref: "#/components/responses/Changed"}, "404": {$ref: "#/components/responses/Error"}, "409": {$ref: "#/components/responses/Error"},
      "414": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}, "507": {$ref: "#/components/responses/Error"}}}

  /types:
    get: {operationId: listTypes, tags: [properties], summary: The bucket types that this node knows., responses: &types {"200": {$ref: "#/components/responses/Types"}}}
    head: {operationId: headTypes, tags: [properties], summary: The headers of the list of types., responses: *types}

  /types/{type}/props:
    parameters:
      - {$ref: "#/components/parameters/type"}
    get: {operationId: getTypeProperties, tags: [properties], summary: The properties of a bucket type., responses: *typedPropsAnswers}
    head: {operationId: headTypeProperties, tags: [properties], summary: The headers of the properties., responses: *typedPropsAnswers}
    put:
      operationId: putType
      tags: [properties]
      summary: Change properties of a bucket type, or make the type.
      description: The type `default` is the untyped space and has no properties of its own to change; it answers 405.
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
    get: {operationId: listResources, tags: [node], summary: The resources under the names that Riak's clients know., responses: &root {"200": {$ref: "#/components/responses/Resources"}}}
    head: {operationId: headResources, tags: [node], summary: The headers of the list of resources., responses: *root}
  /openapi.yaml:
    get: {operationId: getDescription, tags: [node], summary: This document., responses: &description {"200": {$ref: "#/components/responses/Description"}}}
    head: {operationId: headDescription, tags: [node], summary: The headers of this document., responses: *description}
  /ping:
    get: {operationId: ping, security: [], tags: [node], summary: "`OK`, as Riak's clients expect it.", responses: &ping {"200": {$ref: "#/components/responses/Pong"}}}
    head: {operationId: headPing, security: [], tags: [node], summary: The headers of the same., responses: *ping}
  /livez:
    get: {operationId: live, security: [], tags: [node], summary: Whether the process answers., responses: &live {"200": {$ref: "#/components/responses/OK"}}}
    head: {operationId: headLive, security: [], tags: [node], summary: The same., responses: *live}
  /readyz:
    get: {operationId: ready, security: [], tags: [node], summary: Whether the node can serve objects., responses: &ready {
      "200": {$ref: "#/components/responses/OK"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headReady, security: [], tags: [node], summary: The same., responses: *ready}
  /stats:
    get: {operationId: getStats, tags: [node], summary: "A few figures under Riak's names.", responses: &stats {"200": {$ref: "#/components/responses/Stats"}}}
    head: {operationId: headStats, tags: [node], summary: The headers of the same., responses: *stats}
  /metrics:
    get: {operationId: getMetrics, tags: [node], summary: Metrics for Prometheus., responses: &metrics {"200": {$ref: "#/components/responses/Metrics"}}}
    head: {operationId: headMetrics, tags: [node], summary: The headers of the same., responses: *metrics}
  /cluster:
    get: {operationId: getCluster, tags: [node], summary: "Ring, members and repair, as this node sees them.", responses: &cluster {"200": {$ref: "#/components/responses/Cluster"}}}
    head: {operationId: headCluster, tags: [node], summary: The headers of the same., responses: *cluster}
  /cluster/explain:
    get:
      operationId: explain
      tags: [node]
      summary: Where a key lives and what each owner holds.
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
    head: {operationId: headExplain, tags: [node], summary: The headers of the same., parameters: *explain, responses: *explainAnswers}
  /cluster/latencies:
    get: {operationId: getLatencies, tags: [node], summary: How long replicas took to answer lately., responses: &latencies {"200": {$ref: "#/components/responses/Latencies"}}}
    head: {operationId: headLatencies, tags: [node], summary: The headers of the same., responses: *latencies}
  /cluster/tombstones:
    get: {operationId: getTombstones, tags: [node], summary: "How many deleted keys still have a record, and why.", responses: &tombstones {
      "200": {description: What all members say., content: {application/json: {schema: {$ref: "#/components/schemas/Tombstones"}}}},
      "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headTombstones, tags: [node], summary: The headers of the same., responses: *tombstones}
  /cluster/scrub:
    get: {operationId: getScrub, tags: [node], summary: "How far each member has read its disk again, and what it found.", responses: &scrub {
      "200": {$ref: "#/components/responses/Scrub"}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headScrub, tags: [node], summary: The headers of the same., responses: *scrub}
    post: {operationId: scrubNow, tags: [node], summary: Let each member that answers make a round now., responses: *scrub}
  /cluster/data-loss:
    get: {operationId: getDataLoss, tags: [node], summary: List the reports of lost data., responses: &dataloss {
      "200": {$ref: "#/components/responses/DataLoss"}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headDataLoss, tags: [node], summary: The headers of the same., responses: *dataloss}
  /cluster/data-loss/acknowledge:
    post:
      operationId: acknowledgeDataLoss
      tags: [node]
      summary: "Acknowledge reports of lost data, so that health checks and backups succeed again."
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
    get: {operationId: getChange, tags: [node], summary: "How far a change of the members is, and who waits to join.", responses: &change {
      "200": {$ref: "#/components/responses/Change"}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headChange, tags: [node], summary: The headers of the same., responses: *change}
    post:
      operationId: changeMembers
      tags: [node]
      summary: Begin a change of the members, or only tell what it would do.
      description: "Members are called by name or uuid. With `plan` nothing begins, and the answer is 200."
      requestBody: {$ref: "#/components/requestBodies/Change"}
      responses:
        "200": {$ref: "#/components/responses/Forecast"}
        "202": {$ref: "#/components/responses/Forecast"}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/change/cancel:
    post:
      operationId: cancelChange
      tags: [node]
      summary: "Give the open change up, as long as members copy."
      responses:
        "204": {description: The members are those of before.}
        "409": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/change/pause:
    post: {operationId: pauseCopying, tags: [node], summary: "Let members copy nothing, for changes or to mend copies.", responses: &steered {
      "204": {description: All members that answer go by it.}, "501": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}}
  /cluster/change/resume:
    post: {operationId: resumeCopying, tags: [node], summary: Let members copy again., responses: *steered}
  /cluster/change/throttle:
    post:
      operationId: limitCopying
      tags: [node]
      summary: Limit what each member copies.
      requestBody: {$ref: "#/components/requestBodies/Throttle"}
      responses:
        "204": {description: All members that answer go by it.}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /backup:
    get:
      operationId: getBackup
      tags: [node]
      summary: The header of a backup, or a page of a partition's objects.
      parameters: &backupParameters
        - {name: partition, in: query, description: Without it the answer has the properties and no objects., schema: {type: integer}}
        - {name: after, in: query, description: "The bytes of `next` in the page before.", schema: {type: string}}
        - {name: unless, in: query, description: "If the partition still has this `digest`, the page has no objects.", schema: {type: string}}
        - {name: partial, in: query, description: "If too few owners respond, or data loss is not acknowledged, the page has what can be read and `gaps` in its header.", schema: {type: boolean}}
        - &onlyBucket {name: bucket, in: query, description: Only this bucket., schema: {type: string}}
        - &onlyType {name: type, in: query, description: The type of that bucket., schema: {type: string}}
      responses: &backup
        "200": {description: An archive of one block at most., content: {application/octet-stream: {}}}
        "400": {$ref: "#/components/responses/Error"}
        "409": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
    head: {operationId: headBackup, tags: [node], summary: The headers of the same., parameters: *backupParameters, responses: *backup}
  /restore:
    post:
      operationId: restore
      tags: [node]
      summary: Merge a page of a backup into the cluster.
      parameters:
        - {name: revive, in: query, description: Write keys anew that are deleted now., schema: {type: boolean}}
        - {name: dry_run, in: query, description: Store nothing., schema: {type: boolean}}
        - {name: fast, in: query, description: Do not keep to the pace of repair., schema: {type: boolean}}
        - *onlyBucket
        - *onlyType
      requestBody: {required: true, description: An archive of one block at most., content: {application/octet-stream: {}}}
      responses:
        "200":
          description: What became of the keys, by outcome.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [other_cluster, counts]
                properties:
                  other_cluster: {type: boolean}
                  counts: {type: object, additionalProperties: {type: integer}}
                  keys: {type: object, additionalProperties: {type: array, items: {type: string}}}
                  properties: {type: array, items: {type: string}}
        "400": {$ref: "#/components/responses/Error"}
        "408": {$ref: "#/components/responses/Error"}
        "413": {$ref: "#/components/responses/Error"}
        "501": {$ref: "#/components/responses/Error"}
        "503": {$ref: "#/components/responses/Error"}
  /cluster/ring:
    get: {operationId: getRing, tags: [node], summary: Who owns which partition., responses: &ring {"200": {$ref: "#/components/responses/Ring"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headRing, tags: [node], summary: The headers of the same., responses: *ring}
  /cluster/nodes:
    get: {operationId: getNodes, tags: [node], summary: "What each member last said of itself, also of those that are away.", responses: &nodes {"200": {$ref: "#/components/responses/Nodes"}, "503": {$ref: "#/components/responses/Error"}}}
    head: {operationId: headNodes, tags: [node], summary: The headers of the same., responses: *nodes}
  /cluster/history:
    get:
      operationId: getHistory
      tags: [node]
      summary: What the members did in the last 15 minutes.
      parameters: &since
        - {name: since, in: query, description: A time of an earlier answer in unix seconds; only what came after it is told., schema: {type: number}}
      responses: &history {"200": {$ref: "#/components/responses/History"}, "400": {$ref: "#/components/responses/Error"}, "503": {$ref: "#/components/responses/Error"}}
    head: {operationId: headHistory, tags: [node], summary: The headers of the same., parameters: *since, responses: *history}
  /ui:
    get: {operationId: getPage, security: [], tags: [node], summary: "The page for people, at `/ui/`.", responses: &page {"308": {description: The page is at `/ui/`., headers: {Location: {$ref: "#/components/headers/Location"}}}}}
    head: {operationId: headPage, security: [], tags: [node], summary: The headers of the same., responses: *page}
  /ui/{file}:
    parameters: [{$ref: "#/components/parameters/file"}]
    get:
      operationId: getPageFile
      security: []
      tags: [node]
      summary: A file of the page.
      responses: &pageFile {"200": {$ref: "#/components/responses/Page"}, "304": {description: The file that the client has., headers: {ETag: {schema: {type: string}}}}, "404": {$ref: "#/components/responses/Error"}}
    head: {operationId: headPageFile, security: [], tags: [node], summary: The headers of the same., responses: *pageFile}
  /debug/pprof:
    get:
      operationId: listProfiles
      tags: [node]
      summary: The names of the profiles, one a line.
      description: For admins. A node that requires no tokens answers only programs on its own machine.
      responses: &profiles {"200": {description: The names., content: {text/plain: {}}}, "403": {$ref: "#/components/responses/Error"}}
    head: {operationId: headProfiles, tags: [node], summary: The headers of the same., responses: *profiles}
  /debug/pprof/{profile}:
    parameters:
      - {name: profile, in: path, required: true, schema: {type: string, enum: [allocs, goroutine, heap, profile, threadcreate, trace]}}
    get:
      operationId: getProfile
      tags: [node]
      summary: A profile of the node's process, for `go tool pprof`.
      parameters:
        - {name: seconds, in: query, description: For how long it is taken., schema: {type: integer, minimum: 1, maximum: 300}}
        - {name: debug, in: query, description: Above 0 the answer is text., schema: {type: integer}}
      responses: &profile
        "200": {description: The profile., content: {application/octet-stream: {}, text/plain: {}}}
        "403": {$ref: "#/components/responses/Error"}
    head: {operationId: headProfile, tags: [node], summary: The headers of the same., responses: *profile}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: A token that `cartwheel token add` has made.}
    basic: {type: http, scheme: basic, description: "The token's name as user, the token as password."}
    certificate: {type: mutualTLS, description: A client's certificate counts as the token of its name.}
  parameters:
    type: {name: type, in: path, required: true, description: A bucket type; `default` is the untyped space., schema: {type: string}}
    bucket: {name: bucket, in: path, required: true, schema: {type: string}}
    key: {name: key, in: path, required: true, schema: {type: string}}
    file: {name: file, in: path, required: true, schema: {type: string}}
    r: {name: r, in: query, description: Replicas that must answer a read., schema: {$ref: "#/components/schemas/Level"}}
    pr: {name: pr, in: query, description: Of them owners of the key., schema: {$ref: "#/components/schemas/Level"}}
    w: {name: w, in: query, description: Replicas that must confirm a write., schema: {$ref: "#/components/schemas/Level"}}
    dw: {name: dw, in: query, description: "Replicas that must have stored the write; 0 counts as 1. If neither the request nor the bucket sets it, it is the smaller of `quorum` and `w` (`rw` for a delete).", schema: {$ref: "#/components/schemas/Level"}}
    pw: {name: pw, in: query, description: Of them owners of the key., schema: {$ref: "#/components/schemas/Level"}}
    rw: {name: rw, in: query, description: "`r` and `w` of a delete, if neither is given.", schema: {$ref: "#/components/schemas/Level"}}
    node_confirms: {name: node_confirms, in: query, description: Different nodes that must answer., schema: {$ref: "#/components/schemas/Level"}}
    notfound_ok: {name: notfound_ok, in: query, description: Whether "not found" of an owner counts toward `r`., schema: {$ref: "#/components/schemas/Switch"}}
    basic_quorum: {name: basic_quorum, in: query, description: "With `notfound_ok=false`, whether a majority without the key is enough for 404.", schema: {$ref: "#/components/schemas/Switch"}}
    read_repair: {name: read_repair, in: query, description: Whether stale replicas are repaired before or after the answer., schema: {type: string, enum: [before, after, default]}}
    sloppy_quorum: {name: sloppy_quorum, in: query, description: Whether nodes that stand in for owners count., schema: {$ref: "#/components/schemas/Switch"}}
    consistency:
      name: consistency
      in: query
      description: A set of levels by its name, shown in the receipt. Levels given beside it win.
      schema: {type: string, enum: [fast, default, safe, strict]}
    resolve:
      name: resolve
      in: query
      description: How siblings are shown. What the rule does not fit is shown as siblings.
      schema: {type: string, enum: [siblings, lww, union, max, json_merge, default]}
    sync_on_write: {name: sync_on_write, in: query, description: "Accepted, without effect.", schema: {type: string, enum: [default, backend, one, all]}}
    asis: {name: asis, in: query, description: "`true` is refused: every write gets an identity of its own.", schema: {type: string, enum: ["false", default]}}
    returnbody: {name: returnbody, in: query, description: Answer a write as a read after it., schema: {type: string, enum: ["true", "false"]}}
    timeout: {name: timeout, in: query, description: "Milliseconds for the whole request, at most 5 minutes; 0 or less has run out already.", schema: {type: integer, default: 60000}}
    vtag: {name: vtag, in: query, description: Pick one sibling., schema: {type: string}}
    format:
      name: format
      in: query
      description: |
        With `json`, a read, or a write with `returnbody=true`, returns one `application/json` document with the schema
        `BatchAnswer`. The HTTP status is 200 for a value, for siblings and for a missing key (201 for a new key that the node
        has chosen); the document's `status` tells them apart. An error keeps its HTTP status, and is such a document too.
        Any other value is ignored with a warning.
      schema: {type: string, enum: [json]}
    keys: {name: keys, in: query, description: "One object, one after the other as they come, or the number.", schema: {type: string, enum: ["true", stream, count, "false"]}}
    buckets: {name: buckets, in: query, description: "One object, one after the other as they come, or the number.", schema: {type: string, enum: ["true", stream, count, "false"]}}
    props: {name: props, in: query, description: "`false`: without the properties.", schema: {type: string}}
    prefix: {name: prefix, in: query, description: Only names that begin so., schema: {type: string}}
    start: {name: start, in: query, description: Only names from this one on., schema: {type: string}}
    limit: {name: limit, in: query, description: "At most so many names, in order, with a `continuation` if there are more.", schema: {type: integer, minimum: 1}}
    continuation: {name: continuation, in: query, description: "That of the page before, with the same prefix.", schema: {type: string}}
    sort: {name: sort, in: query, description: In the order of their bytes., schema: {$ref: "#/components/schemas/Switch"}}
    encoding: {name: encoding, in: query, description: "`url`: names come percent-encoded, so that those that are not UTF-8 survive.", schema: {type: string, enum: [url]}}
    listTimeout: {name: timeout, in: query, description: "Milliseconds; 8 minutes for keys and 5 for buckets without it, at most an hour.", schema: {type: integer}}
    context: {name: X-Riak-Vclock, in: header, description: The context of the read that this write follows. Without it the write is blind., schema: {type: string}}
    requestId: {name: X-Cartwheel-Request-Id, in: header, description: Names the write; a repetition is not stored again., schema: {type: string, pattern: "^[0-9A-Fa-f]{32}$"}}
    attempt: {name: X-Cartwheel-Attempt, in: header, description: How often this write has been sent; 1 if nobody has sent it before., schema: {type: integer, minimum: 1}}
    idempotencyKey: {name: Idempotency-Key, in: header, description: "Names the write in the client's words; not beside `X-Cartwheel-Request-Id`.", schema: {type: string, minLength: 1, maxLength: 255}}
    expires: {name: X-Cartwheel-Expires, in: header, description: "When the value ends: a time of RFC 3339, or a duration like +30m.", schema: {type: string}}
    contentEncoding: {name: Content-Encoding, in: header, description: Kept and returned; nothing is decoded., schema: {type: string}}
    contentMD5: {name: Content-MD5, in: header, description: Checked against the body., schema: {type: string}}
    link: {name: Link, in: header, description: '`</buckets/B/keys/K>; riaktag="TAG"`, kept and returned.', schema: {type: string}}
    ifMatch: {name: If-Match, in: header, schema: {type: string}}
    ifNoneMatch: {name: If-None-Match, in: header, schema: {type: string}}
    ifModifiedSince: {name: If-Modified-Since, in: header, schema: {type: string}}
    ifUnmodifiedSince: {name: If-Unmodified-Since, in: header, schema: {type: string}}
    ifNotModified: {name: X-Riak-If-Not-Modified, in: header, description: "A context; 409 if it is not the present one. Only of PUT.", schema: {type: string}}
    acceptEncoding: {name: Accept-Encoding, in: header, description: "With gzip, larger texts stored without a Content-Encoding are sent compressed.", schema: {type: string}}

  requestBodies:
    Value:
      required: true
      description: Stored byte for byte, at most 1 MiB. Content-Type is required; media type and charset are kept.
      content: {"*/*": {}}
    Properties:
      required: true
      content: {application/json: {schema: {$ref: "#/components/schemas/Properties"}}}
    Batch:
      required: true
      description: "At most 1,000 lines and 8 MiB. Blank lines are left out."
      content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/BatchLine"}}}
    Change:
      required: true
      content: {application/json: {schema: {$ref: "#/components/schemas/Wish"}}}
    Throttle:
      required: true
      content: {application/json: {schema: {type: object, required: [objects_per_second], properties: {objects_per_second: {type: number, minimum: 0, maximum: 1000000000, description: "0: no limit, else at least 1."}}}}}

  headers:
    Context: {description: What this answer shows; send it back with a write or delete., schema: {type: string}}
    Receipt: {description: "What was really met, `name=value` separated by spaces; absent if no replica could be asked.", schema: {$ref: "#/components/schemas/Receipt"}}
    Deleted: {description: "`true`: there was a value, and the context is that of its tombstone.", schema: {type: string, const: "true"}}
    ETag: {description: "The quoted tag of the value (vtag), of the set of siblings, or of a resolved value; ending in `.gzip` in the compressed form. It is weak with `format=json`.", schema: {type: string, pattern: '^(W/)?"[^"]+"$'}}
    LastModified: {description: The time of the newest value., schema: {type: string}}
    Vary: {schema: {type: string}}
    Link: {description: 'The bucket as `rel="up"`, then the links of the value.', schema: {type: string}}
    Expires: {description: "When the value ends, if it does.", schema: {type: string, format: date-time}}
    ContentEncoding: {description: "As stored, or `gzip` for a client that takes it.", schema: {type: string}}
    Location: {description: "The path of the new object, percent-encoded.", schema: {type: string}}
    Warning: {description: "Sentences about parameters or properties that have no effect, and what was most likely meant.", schema: {type: string, maxLength: 1024}}
    RetryAfter: {description: Seconds., schema: {type: string, const: "1"}}

  responses:
    Value:
      description: The value, or the one that its siblings were resolved to. With `format=json`, a `BatchAnswer`.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Cache-Control: {description: "`no-cache` with `format=json`.", schema: {type: string}}
        Vary: {$ref: "#/components/headers/Vary"}
        Link: {$ref: "#/components/headers/Link"}
        Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
      content: {"*/*": {}}
    Siblings:
      description: More than one value; a list of vtags, or all values. The body of a multipart is the values as they are.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Vary: {$ref: "#/components/headers/Vary"}
        Location: {$ref: "#/components/headers/Location"}
      content: {text/plain: {}, multipart/mixed: {}}
    NotModified:
      description: The client has it already.
      headers:
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        ETag: {$ref: "#/components/headers/ETag"}
        Cache-Control: {description: "`no-cache` with `format=json`.", schema: {type: string}}
        Vary: {$ref: "#/components/headers/Vary"}
    NotFound:
      description: There is no value, no such vtag, or no such bucket type.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Riak-Deleted: {$ref: "#/components/headers/Deleted"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    UnknownType:
      description: There is no such bucket type.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    NotAcceptable:
      description: Accept, Accept-Charset or Accept-Encoding exclude what is stored.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}}
      content: {text/plain: {}}
    Stored:
      description: "Stored. With returnbody the value is empty, and the headers of a read come along, or it was deleted meanwhile."
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Riak-Deleted: {$ref: "#/components/headers/Deleted"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Vary: {$ref: "#/components/headers/Vary"}
        Link: {$ref: "#/components/headers/Link"}
        Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
        Location: {$ref: "#/components/headers/Location"}
    Created:
      description: Stored under the key in `Location`. The body is empty, with returnbody the value.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Riak-Vclock: {$ref: "#/components/headers/Context"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        ETag: {$ref: "#/components/headers/ETag"}
        Last-Modified: {$ref: "#/components/headers/LastModified"}
        Cache-Control: {description: "`no-cache` with `format=json`.", schema: {type: string}}
        Vary: {$ref: "#/components/headers/Vary"}
        Link: {$ref: "#/components/headers/Link"}
        Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}
        X-Cartwheel-Expires: {$ref: "#/components/headers/Expires"}
        Location: {$ref: "#/components/headers/Location"}
      content: {"*/*": {}}
    Deleted:
      description: A tombstone was written.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}}
    ConditionFailed:
      description: A condition of the request does not hold, or the object has too many siblings (409).
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    ContextRequired:
      description: The bucket has `require_context`, a value exists, and the write has no context.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    Refused:
      description: The request is malformed or too large; nothing was stored. One sentence says what to change.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    Unsatisfied:
      description: A level was not reached, time ran out, or the node cannot serve now. The text says whether a write may become visible.
      headers:
        X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}
        X-Cartwheel-Receipt: {$ref: "#/components/headers/Receipt"}
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    Error:
      description: What is wrong, in a sentence.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}, Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    Names:
      description: "Names, or their number. A stream is one object after the other; the last one has no names, or is an error."
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Names"}}}
    OldBucket:
      description: Properties, names, or both.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/OldBucket"}}}
    Batch:
      description: A line for each line of the request.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/BatchAnswer"}}}
    Drop:
      description: A line at once, two each second, and one at the end.
      content:
        application/x-ndjson:
          schema:
            type: object
            required: [before, total, dropped, kept]
            additionalProperties: false
            properties:
              before: {type: string, format: date-time}
              total: {type: integer, description: Keys at the beginning; 0 until they are counted.}
              dropped: {type: integer}
              kept: {type: integer, description: Keys that were written after `before`.}
              done: {type: boolean}
              error: {type: string}
    Properties:
      description: All properties.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Properties"}}}
    BadProperties:
      description: No properties (text), or one message for each that is refused. Nothing was changed.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {text/plain: {}, application/json: {schema: {type: object, additionalProperties: {type: string}}}}
    Changed:
      description: Durable here and on its way to the other nodes.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
    Types:
      description: All names, `default` among them.
      headers: {X-Cartwheel-Warning: {$ref: "#/components/headers/Warning"}}
      content: {application/json: {schema: {type: object, required: [types], additionalProperties: false, properties: {types: {type: array, items: {type: string}}}}}}
    Resources:
      description: Names to paths.
      headers: {Link: {schema: {type: string}}, Vary: {$ref: "#/components/headers/Vary"}}
      content: {text/html: {}, application/json: {schema: {type: object, additionalProperties: {type: string}}}}
    Description: {description: OpenAPI., content: {application/yaml: {}}}
    Pong: {description: It answers., content: {text/html: {}}}
    OK: {description: Yes., content: {text/plain: {}}}
    Stats:
      description: Figures.
      headers: {Vary: {$ref: "#/components/headers/Vary"}}
      content: {text/plain: {}, application/json: {schema: {$ref: "#/components/schemas/Stats"}}}
    Metrics: {description: The text format of Prometheus or another that it asks for., headers: {Content-Encoding: {$ref: "#/components/headers/ContentEncoding"}, Vary: {$ref: "#/components/headers/Vary"}}, content: {text/plain: {}}}
    Cluster: {description: What the node knows., content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}}
    Explanation: {description: The owners and their copies., content: {application/json: {schema: {$ref: "#/components/schemas/Explanation"}}}}
    Change: {description: "The open change, if there is one.", content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}}
    Forecast: {description: What the change does. With 202 it has begun., content: {application/json: {schema: {$ref: "#/components/schemas/Forecast"}}}}
    Ring: {description: The owners., content: {application/json: {schema: {$ref: "#/components/schemas/Ring"}}}}
    Scrub: {description: The scrubs of the members., content: {application/json: {schema: {$ref: "#/components/schemas/Scrub"}}}}
    DataLoss: {description: The reports of lost data., content: {application/json: {schema: {$ref: "#/components/schemas/DataLoss"}}}}
    Nodes: {description: The members., content: {application/json: {schema: {$ref: "#/components/schemas/Nodes"}}}}
    History: {description: Rows and events., content: {application/json: {schema: {$ref: "#/components/schemas/History"}}}}
    Page: {description: A file of the page., headers: {ETag: {schema: {type: string}}}, content: {text/html: {}, text/css: {}, text/javascript: {}, image/svg+xml: {}}}
    Latencies: {description: Samples in microseconds., content: {application/json: {schema: {$ref: "#/components/schemas/Latencies"}}}}

  schemas:
    Level: {description: "A number from 0 to n_val, or a word; `default` is the bucket's.", anyOf: [{type: integer, minimum: 0}, {type: string, enum: [one, quorum, all, default]}]}
    Switch: {type: string, description: In any case., pattern: "^(?i:true|false|default)$"}
    Receipt: {type: string, pattern: "^replicas=[0-9]+ primaries=[0-9]+ fallbacks=[0-9]+ durable=[0-9]+ n=[0-9]+ ring=[0-9]+( [a-z_]+=[^ ]+)*$"}
    Error: {type: object, required: [error], additionalProperties: false, properties: {error: {type: string, minLength: 1}}}
    Properties: {type: object, required: [props], additionalProperties: false, properties: {props: {$ref: "#/components/schemas/Props"}}}
    Props:
      type: object
      description: Names that nobody knows are kept.
      additionalProperties: true
      properties:
        n_val: {type: integer, minimum: 1, maximum: 64}
        allow_mult: {$ref: "#/components/schemas/Bool"}
        last_write_wins: {$ref: "#/components/schemas/Bool"}
        r: {$ref: "#/components/schemas/PropertyLevel"}
        pr: {$ref: "#/components/schemas/PropertyLevel"}
        w: {$ref: "#/components/schemas/PropertyLevel"}
        dw: {description: "An unset `dw` is shown as `quorum`, and is at most `w`. `default` unsets it.", anyOf: [{$ref: "#/components/schemas/PropertyLevel"}, {type: string, enum: [default]}]}
        dw_follows_w: {type: boolean, description: "Derived: true while neither the bucket nor its type sets `dw`. Sending it back as true together with `dw` as `quorum` leaves `dw` unset."}
        pw: {$ref: "#/components/schemas/PropertyLevel"}
        rw: {$ref: "#/components/schemas/PropertyLevel"}
        node_confirms: {$ref: "#/components/schemas/PropertyLevel"}
        notfound_ok: {$ref: "#/components/schemas/Bool"}
        basic_quorum: {$ref: "#/components/schemas/Bool"}
        sloppy_quorum: {$ref: "#/components/schemas/Bool"}
        read_repair: {type: string, enum: [before, after]}
        ttl: {description: "How long a value lives at most after its write: seconds, or a duration like 30m. 0 is for ever.", anyOf: [{type: integer, minimum: 0}, {type: string}]}
        require_context: {$ref: "#/components/schemas/Bool"}
        resolve: {type: string, enum: [siblings, lww, union, max, json_merge]}
    PropertyLevel: {anyOf: [{type: integer, minimum: 0}, {type: string, enum: [one, quorum, all]}]}
    Bool: {description: "Answers have a boolean; requests may also have its word or a number, above 0 being true.", anyOf: [{type: boolean}, {type: string, enum: ["true", "false"]}, {type: integer}]}
    Names:
      type: object
      additionalProperties: false
      properties:
        keys: {type: array, items: {type: string}}
        buckets: {type: array, items: {type: string}}
        count: {type: integer, minimum: 0}
        continuation: {type: string}
        error: {type: string}
    OldBucket:
      type: object
      additionalProperties: false
      properties:
        props: {$ref: "#/components/schemas/Props"}
        keys: {type: array, items: {type: string}}
        count: {type: integer, minimum: 0}
        continuation: {type: string}
        error: {type: string}
    BatchLine:
      type: object
      required: [op, key]
      additionalProperties: false
      properties:
        op: {type: string, enum: [get, put, delete]}
        key: {type: string, minLength: 1}
        value: {type: string, description: "Of a put, this or `base64`."}
        base64: {type: string, contentEncoding: base64}
        content_type: {type: string, description: "Default text/plain; charset=utf-8, and application/octet-stream for `base64`."}
        content_encoding: {type: string}
        expires: {type: string, description: As X-Cartwheel-Expires.}
        link: {type: string}
        meta: {type: object, additionalProperties: {type: string}}
        indexes:
          type: object
          additionalProperties: {anyOf: [{type: string}, {type: integer}, {type: array, items: {anyOf: [{type: string}, {type: integer}]}}]}
        context: {type: string, description: Of a put or delete.}
        request_id: {type: string, description: "Of a put or delete.", pattern: "^[0-9A-Fa-f]{32}$"}
    BatchAnswer:
      type: object
      required: [status]
      additionalProperties: false
      properties:
        key: {type: string, description: Absent if the line had none that could be read.}
        status: {type: integer, enum: [200, 204, 300, 400, 401, 403, 404, 408, 409, 412, 413, 414, 415, 421, 422, 426, 428, 429, 431, 500, 503]}
        error: {type: string}
        context: {type: string, description: After a put only if the value stands alone under its key.}
        receipt: {$ref: "#/components/schemas/Receipt"}
        deleted: {type: boolean}
        etag: {type: string}
        siblings: {type: array, items: {$ref: "#/components/schemas/BatchValue"}}
        vtag: {type: string, description: Of a value that was not made of siblings.}
        last_modified: {$ref: "#/components/schemas/BatchValue/properties/last_modified"}
        content_type: {$ref: "#/components/schemas/BatchValue/properties/content_type"}
        content_encoding: {$ref: "#/components/schemas/BatchValue/properties/content_encoding"}
        expires: {$ref: "#/components/schemas/BatchValue/properties/expires"}
        link: {$ref: "#/components/schemas/BatchValue/properties/link"}
        meta: {$ref: "#/components/schemas/BatchValue/properties/meta"}
        indexes: {$ref: "#/components/schemas/BatchValue/properties/indexes"}
        value: {$ref: "#/components/schemas/BatchValue/properties/value"}
        base64: {$ref: "#/components/schemas/BatchValue/properties/base64"}
    BatchValue:
      type: object
      required: [vtag, last_modified, content_type]
      additionalProperties: false
      properties:
        vtag: {type: string}
        last_modified: {type: string, description: As in the header.}
        content_type: {type: string}
        content_encoding: {type: string}
        expires: {type: string, description: As X-Cartwheel-Expires.}
        link: {type: string}
        meta: {type: object, additionalProperties: {type: string}}
        indexes: {type: object, additionalProperties: {type: array, items: {type: string}}}
        value: {type: string, description: If it is UTF-8.}
        base64: {type: string, contentEncoding: base64}
    Stats:
      type: object
      required: [nodename, riak_kv_version, riak_core_version, cartwheel_version, ring_members, ring_num_members, node_gets_total, node_puts_total, read_repairs_total, storage_fenced]
      additionalProperties: false
      properties:
        nodename: {type: string}
        riak_kv_version: {type: string, description: The version of Riak KV whose conventions are followed.}
        riak_core_version: {type: string}
        cartwheel_version: {type: string}
        ring_members: {type: array, items: {type: string}}
        ring_num_members: {type: integer}
        node_gets_total: {type: integer}
        node_puts_total: {type: integer, description: Deletes included.}
        read_repairs_total: {type: integer}
        storage_fenced: {type: boolean, description: The store of this node takes no writes.}
    Cluster:
      type: object
      required: [cluster, node, version, durability, cores, ring_version, settled, ready, partitions, n, members, repair, verdict]
      additionalProperties: false
      properties:
        cluster: {type: string}
        node: {type: string}
        version: {type: string}
        durability: {type: string, enum: [fsync, os]}
        cores: {type: integer}
        memory_limit: {type: integer, description: Bytes that the node may take.}
        ring_version: {type: integer}
        settled: {type: boolean, description: No change of the members is open.}
        ready: {type: boolean}
        not_ready: {type: string}
        fenced: {type: string}
        partitions: {type: integer}
        n: {type: integer}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        repair: {$ref: "#/components/schemas/Repair"}
        reaping: {$ref: "#/components/schemas/Reaping"}
        versions: {$ref: "#/components/schemas/Versions"}
        risks: {type: array, description: The biggest first., items: {$ref: "#/components/schemas/Risk"}}
        verdict: {$ref: "#/components/schemas/Verdict"}
    Tombstones:
      type: object
      required: [tombstones, expiring, complete, waits, members]
      additionalProperties: false
      properties:
        tombstones: {type: integer, description: Deleted keys that still have a record.}
        expiring: {type: integer, description: "Keys with a value that has an end, be it past or not."}
        oldest: {type: string, format: date-time, description: No tombstone is older.}
        complete: {type: boolean, description: All members have answered and counted.}
        waits: {type: array, items: {type: string}, description: Why records are not reaped yet.}
        members: {type: array, items: {$ref: "#/components/schemas/Reaping"}}
    Risk:
      type: object
      description: What works today, and will cost data or requests on a bad day.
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
          description: By name, without those that do not answer.
          additionalProperties:
            type: object
            required: [version]
            additionalProperties: false
            properties:
              version: {type: string, description: '"older" if the member is too old to tell.'}
              formats:
                type: object
                description: The newest that it knows.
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
      description: The records of one node that end. A member that has not answered has only its name.
      additionalProperties: false
      properties:
        name: {type: string}
        counted: {type: boolean, description: "If false, there may be more than the numbers say."}
        tombstones: {type: integer}
        expiring: {type: integer}
        leads:
          type: object
          description: The part of these in partitions whose first owner the node is.
          additionalProperties: false
          properties: {tombstones: {type: integer}, expiring: {type: integer}, oldest: {type: string, format: date-time}}
        reaped: {type: integer, description: Records since the node's start.}
        set_aside: {type: integer, description: Records since its start with values that may have been reaped elsewhere.}
        reap_after_seconds: {type: number, description: "-1 stands for never."}
        objection: {type: string, description: Why it lets nothing be reaped now.}
        failure: {type: string, description: Why its own last attempt has failed.}
    Verdict:
      type: object
      description: How the whole cluster is, from what this node sees and what the other members say of themselves.
      required: [state, text, findings]
      additionalProperties: false
      properties:
        state: {$ref: "#/components/schemas/State"}
        text: {type: string, description: The worst finding in a sentence.}
        peers: {type: object, description: By member; absent without TLS., additionalProperties: {$ref: "#/components/schemas/Peers"}}
        auth: {type: object, description: By member; absent if none looks at tokens., additionalProperties: {$ref: "#/components/schemas/Auth"}}
        findings:
          type: array
          description: What is not as it should be, the worst first.
          items:
            type: object
            required: [state, kind, what, do]
            additionalProperties: false
            properties:
              state: {$ref: "#/components/schemas/State"}
              kind: {type: string, enum: [data_loss, not_ready, away, silent, link, fenced, disk, certificate, settings, clock, defaults, tokens, audit, paused, unsure, behind, strays, comparing, changing]}
              member: {type: string, description: That it is about.}
              since: {type: string, format: date-time, description: As far as the node knows.}
              what: {type: string}
              do: {type: string, description: What to do about it.}
    Peers:
      type: object
      additionalProperties: false
      properties:
        plain: {type: array, items: {type: string}, description: Members with which it has a connection without TLS.}
        refusals:
          type: array
          description: Connections between it and other nodes that were refused in the last minute.
          items:
            type: object
            required: [peer, reason, why, last]
            additionalProperties: false
            properties:
              peer: {type: string, description: An address.}
              reason: {type: string, description: As in the metric; by_peer if the other node refused.}
              why: {type: string}
              last: {type: string, format: date-time}
    Auth:
      type: object
      required: [mode, tokens]
      additionalProperties: false
      properties:
        mode: {type: string, enum: ["off", observe, require], description: What the member enforces.}
        tokens: {type: integer}
        digest: {type: string, description: The same on members with the same tokens.}
        error: {type: string, description: Why its tokens file does not hold.}
        audit_error: {type: string, description: Why its audit log is not written.}
        observed:
          type: array
          description: Clients of the last hour that it has served and would refuse if it required tokens.
          items:
            type: object
            required: [address, why, requests, last]
            additionalProperties: false
            properties:
              name: {type: string, description: Of the token.}
              address: {type: string}
              why: {type: string}
              requests: {type: integer}
              last: {type: string, format: date-time}
    State: {type: string, enum: [well, mending, trouble], description: "Mending: the cluster sees to it by itself. Trouble: somebody has to act."}
    Repair:
      type: object
      description: What the node knows of copies that are not where they belong. Owners and peers have their name and uuid.
      required: [hints_pending, hints, dirty, unsure, rebuilding, strays, exchanges, rate_per_second, yielding, verified]
      additionalProperties: false
      properties:
        hints_pending: {type: integer}
        hints:
          type: array
          items:
            type: object
            required: [owner, uuid, count, bytes]
            additionalProperties: false
            properties: {owner: {type: string}, uuid: {type: string}, count: {type: integer}, bytes: {type: integer}, error: {type: string}}
        dirty:
          type: array
          items:
            type: object
            required: [owner, uuid, partitions]
            additionalProperties: false
            properties: {owner: {type: string}, uuid: {type: string}, partitions: {type: array, items: {type: integer}}}
        unsure: {type: array, items: {type: integer}, description: Partitions in which the node may lack acknowledged writes.}
        rebuilding: {type: integer, description: Partitions being scanned before they can be compared.}
        strays:
          type: object
          description: Records that the node has and does not own, and why they cannot go to their owners yet.
          required: [records]
          additionalProperties: false
          properties: {records: {type: integer}, waiting: {type: string}}
        exchanges: {type: integer, description: Comparisons under way.}
        rate_per_second: {type: number, description: Objects that repair may move now.}
        yielding: {type: boolean, description: Whether that is little for the sake of clients.}
        verified:
          type: array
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
        status: {type: string, enum: [joining, member, leaving, removed]}
        alive: {type: boolean}
        storage: {type: string, enum: [ok, down]}
        calls: {type: string, enum: [ok, open]}
        zone: {type: string}
        weight: {type: integer}
        http: {type: string}
        peer: {type: string}
        partitions: {type: integer, description: Replicas of partitions owned.}
        share: {type: number, minimum: 0, maximum: 1}
        default_allow_mult: {type: boolean, description: What it was started with; absent if it has not said.}
        scheme: {type: string, enum: [http, https], description: "Of its HTTP address. Where it takes both, that of this request."}
        tls:
          type: object
          description: Absent if it has no certificates or does not answer.
          required: [mode, serial, expires, issuer, authority_expires, trusts]
          additionalProperties: false
          properties:
            mode: {type: string, enum: [plain, prefer, require]}
            serial: {type: string}
            expires: {type: string, format: date-time}
            issuer: {type: string}
            authority_expires: {type: string, format: date-time}
            trusts: {type: array, items: {type: string}, description: Names of its first 8 authorities.}
            reload_error: {type: string, description: Why it does not use the files that are there now.}
            plain_clients:
              type: object
              description: Under prefer, up to 16 hosts that came without TLS in the last 10 minutes, each with the last time.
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
        n: {type: integer}
        preference: {type: array, items: {type: string}, description: "All members, owners first."}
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
                    deleted: {type: boolean, description: "A tombstone, or a value that has expired."}
                    expires: {type: string, format: date-time}
                    content_type: {type: string}
                    bytes: {type: integer}
    Outlook:
      type: object
      description: What a request for the key would come to now, with the levels of the query or else the bucket's.
      required: [ok, asked, stand_ins]
      additionalProperties: false
      properties:
        ok: {type: boolean}
        perhaps: {type: boolean, description: It depends on whether those that stand in for owners keep a copy.}
        asked: {type: array, items: {type: string}, description: Owners that would answer; of a read as many as it needs.}
        stand_ins: {type: array, items: {type: string}}
        level: {type: string, description: That would be missed.}
        got: {type: integer}
        want: {type: integer}
        may_miss: {type: array, items: {type: string}, description: Tags of values that too few owners have.}
    Ring:
      type: object
      required: [cluster, ring_version, n, members, owners]
      additionalProperties: false
      properties:
        cluster: {type: string}
        ring_version: {type: integer}
        n: {type: integer}
        members: {type: array, items: {type: string}}
        owners: {type: array, description: "Of each partition its owners, the first one first, by their place among the members.", items: {type: array, items: {type: integer}}}
    Figure: {type: [number, "null"]}
    DataLoss:
      type: object
      required: [reports]
      additionalProperties: false
      properties:
        reports:
          type: array
          description: Oldest first.
          items:
            type: object
            required: [id, time, member, cause, certain, what, acknowledged]
            additionalProperties: false
            properties:
              id: {type: string}
              time: {type: string, format: date-time}
              member: {type: string, description: The name of the member that lost its copies.}
              cause: {type: string, description: "One of corruption, store_lost, rolled_back, removed, properties_lost and reports_lost. Later versions may add causes."}
              certain: {type: boolean, description: "True if no other replica existed. Otherwise only recent writes are at risk."}
              what: {type: string, description: A sentence for people.}
              acknowledged: {type: boolean}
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
              error: {type: string, description: "Why the member tells nothing, or why its round does not go on."}
              partitions: {type: integer}
              round: {$ref: "#/components/schemas/ScrubRound"}
              last: {$ref: "#/components/schemas/ScrubRound"}
              repairing: {type: integer, description: Partitions that wait for the copies of other members.}
              unrepaired: {type: integer, description: Tables and records that are still damaged.}
              data_loss: {type: integer, description: Reports of data loss that the member knows and that are not acknowledged.}
    ScrubRound:
      type: object
      required: [began, forced, done, records, damaged_records, damaged_tables, tables_left]
      additionalProperties: false
      properties:
        began: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        forced: {type: boolean}
        done: {type: integer, description: Partitions.}
        records: {type: integer}
        damaged_records: {type: integer}
        damaged_tables: {type: integer}
        tables_left: {type: integer, description: Damaged tables that could not be replaced.}
    Nodes:
      type: object
      required: [now, nodes]
      additionalProperties: false
      properties:
        now: {type: number, description: Unix seconds.}
        nodes:
          type: array
          items:
            type: object
            required: [name, answers, seen, version, started, memory, disk_used, disk_free, disk_floor, fenced, silent, repair, runs]
            additionalProperties: false
            properties:
              name: {type: string}
              answers: {type: boolean}
              seen: {$ref: "#/components/schemas/Figure"}
              version: {type: string}
              started: {$ref: "#/components/schemas/Figure"}
              memory: {$ref: "#/components/schemas/Figure"}
              disk_used: {$ref: "#/components/schemas/Figure"}
              disk_free: {$ref: "#/components/schemas/Figure"}
              disk_floor: {$ref: "#/components/schemas/Figure"}
              disk_recovery_reserve: {$ref: "#/components/schemas/Figure"}
              fenced: {type: string}
              silent: {type: [array, "null"], items: {type: string}, description: Members that are alive and do not answer it.}
              repair: {$ref: "#/components/schemas/Repair"}
              runs: {type: [array, "null"], items: {type: string}, description: "Of its process, as dots have them."}
    Wish:
      type: object
      additionalProperties: false
      properties:
        join: {type: array, items: {type: string}, description: Nodes that wait to join.}
        leave: {type: array, items: {type: string}, description: They hand over what they have.}
        remove: {type: array, items: {type: string}, description: They are dead for ever. Nobody waits for them.}
        weight: {type: object, additionalProperties: {type: integer, minimum: 1, maximum: 100}}
        zone: {type: object, additionalProperties: {type: string}}
        plan: {type: boolean, description: Only tell what would happen.}
        force: {type: boolean, description: "Begin also what would be refused. With `remove`, also where a majority of the members is lost."}
    Change:
      type: object
      required: [ring_version, open, stage, waits, paused, limit, joining, leaving, copies, left, copies_per_second, seconds_left, waiting]
      additionalProperties: false
      properties:
        ring_version: {type: integer}
        open: {type: boolean}
        stage: {type: string, enum: [none, beginning, copying, switching, handover]}
        waits: {type: string, description: "For what the change, or the next one, waits; empty: for nothing."}
        paused: {type: boolean, description: "By an operator: members copy nothing."}
        limit: {type: number, description: "Objects per second that each member copies at most; 0: an operator has set none."}
        joining: {type: array, items: {type: string}}
        leaving: {type: array, items: {type: string}}
        copies: {type: integer, description: Copies of partitions that the next owners compare with those of the present ones.}
        left: {type: [integer, "null"], description: "Of them; null: not known."}
        copies_per_second: {$ref: "#/components/schemas/Figure"}
        seconds_left: {$ref: "#/components/schemas/Figure"}
        waiting:
          type: array
          description: Nodes that wait to join.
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
              replaces: {type: string, description: The member whose place it takes.}
    Forecast:
      type: object
      description: "Partitions are counted at the cluster's number of replicas. Bytes and seconds are 0 if they are not known."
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
              weight: {type: integer, description: "0: it goes."}
              before: {type: integer, description: Partitions of which it has a replica.}
              after: {type: integer}
              fair: {type: number, description: What its weight alone would give it. Zones come first.}
              in: {type: integer}
              out: {type: integer}
              bytes_in: {type: integer}
              bytes_out: {type: integer}
              peak_bytes: {type: integer, description: "On its disk, before it gives up what others then have."}
        copies: {type: integer, description: Replicas of partitions that somebody gets who does not have them.}
        least: {type: integer, description: "Of them are needed for the same shares, whoever owns what."}
        bytes: {type: integer}
        seconds: {type: number}
        zones: {type: array, items: {type: integer}, description: "How many partitions will have their replicas in 1, 2, ... zones."}
        risks: {type: array, items: {type: string}}
        refused: {type: array, items: {type: string}, description: Why the change begins only with `force`.}
    History:
      type: object
      required: [now, every, columns, series, events]
      additionalProperties: false
      properties:
        now: {type: number, description: Unix seconds.}
        every: {type: number, description: Seconds from one row to the next.}
        columns: {type: array, items: {type: string}}
        series: {type: object, description: "Rows by member, and of `all`.", additionalProperties: {type: array, items: {type: array, items: {$ref: "#/components/schemas/Figure"}}}}
        events:
          type: array
          items:
            type: object
            required: [t, node, kind, text]
            additionalProperties: false
            properties: {t: {type: number}, node: {type: string}, kind: {type: string, enum: [start, away, back, fenced]}, text: {type: string}}
    Dot:
      type: object
      description: A write by the node that minted it. The clock of an object has the latest of each.
      required: [run, epoch, counter]
      additionalProperties: false
      properties: {run: {type: string, pattern: "^[0-9a-f]{16}$"}, epoch: {type: integer}, counter: {type: integer}}
    Latencies:
      type: object
      required: [node, reads_us, writes_us, local_reads_us, local_writes_us, writes_of, local_writes_of, taken]
      additionalProperties: false
      properties:
        node: {type: string}
        reads_us: {type: array, items: {type: number}}
        writes_us: {type: array, items: {type: number}}
        local_reads_us: {type: array, items: {type: number}}
        local_writes_us: {type: array, items: {type: number}}
        writes_of: {type: array, items: {type: integer}}
        local_writes_of: {type: array, items: {type: integer}}
        taken:
          type: object
          description: Samples since the start.
          required: [reads, writes, local_reads, local_writes]
          additionalProperties: false
          properties: {reads: {type: integer}, writes: {type: integer}, local_reads: {type: integer}, local_writes: {type: integer}}
