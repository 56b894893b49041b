# This merge patch (RFC 7386) turns httpapi/openapi.yaml into /v1/openapi.yaml. A member that is null is removed.
info:
  summary: A Dynamo-style key-value store.
  description: |
    You can send any request to any node. That node coordinates the request with the replicas of the key.

    A write without a context replaces the values that it finds. Concurrent writes are all kept, and a read then returns
    409 with their values and a context. A write with that context replaces them. In a consistent bucket type, such as
    `consistent`, each key is linearizable, and conditional headers are an atomic compare-and-set. Any other
    conditional write returns 400.

    Each segment of a path is percent-decoded once. An unknown or inapplicable parameter returns 400. Every error is JSON
    with a stable `code`, and with a message in `error`. docs/reference/errors-and-limits.md lists the codes, including those that
    any path can return, such as `unauthenticated` (401), `forbidden` (403), `rate_limited` (429) and `overloaded` (503).

    Metadata is sent in headers whose names the client chooses: `X-Cartwheel-Meta-NAME`, `X-Cartwheel-Index-NAME_bin` and
    `X-Cartwheel-Index-NAME_int`. Any response can have `X-Cartwheel-Warning`, which names a probable mistake.
    Every response has `no-cache` or `no-store` in `Cache-Control`.
paths:
  /riak: null
  /riak/{bucket}: null
  /riak/{bucket}/{key}: null
  /ui: null
  /ui/{file}: null
  /: {get: {summary: List the most important paths.}}
  /buckets: {get: {description: "By default, the response is a page of up to 1,000 names."}}
  /buckets/{bucket}/keys: {get: {description: "By default, the response is a page of up to 1,000 keys."}}
  # Many generators support only one media type for each operation, so bytes get an operation of their own.
  /buckets/{bucket}/keys/{key}:
    get: &ranges
      responses:
        "206": {$ref: "#/components/responses/Part"}
        "416": {$ref: "#/components/responses/RangeNotSatisfiable"}
    post:
      operationId: putBytes
      summary: Store bytes.
      description: POST has the same effect as PUT.
      requestBody: {$ref: "#/components/requestBodies/Bytes"}
  /types/{type}/buckets/{bucket}/keys/{key}:
    get: *ranges
    post: {operationId: putTypedBytes, summary: Store bytes in a typed bucket., requestBody: {$ref: "#/components/requestBodies/Bytes"}}
components:
  parameters:
    file: null
    asis: null
    sync_on_write: null
    pagination_sort: null
    props: null
    key: {description: 'The rest of the path. Slashes need no encoding, unless the key has an empty, "." or ".." segment.'}
    keys: {schema: {enum: ["true", stream, count]}}
    buckets: {schema: {enum: ["true", stream, count]}}
    ttl:
      name: ttl
      in: query
      description: The lifetime of the value, in seconds, as a duration such as `1h` or `7d`, or `never`. An operation on a data type without it keeps the expiry time.
      schema: {anyOf: [{type: integer, minimum: 1}, {type: string}]}
    range: {name: Range, in: header, description: "One range of bytes, such as `bytes=1000-`. Anything else returns the whole value.", schema: {type: string}}
    ifRange: {name: If-Range, in: header, description: "Unless the value has this strong ETag, `Range` is ignored.", schema: {type: string}}
    include_context: {description: "With `false`, the response has no context, neither in a header nor in JSON."}
    ifModifiedSince: {description: "A date never causes a 304, because a newer value can have the same date. Use `If-None-Match`."}
    ifNotModified: {description: "A context. In a consistent bucket type, the write returns 409 unless this is the key's current context."}
    rw: {description: Sets both `r` and `w` for a delete.}
    context: {description: "The context of the read on which this write is based. Without it, the write replaces the values that it finds."}
    format: {description: "With `json`, a read or a write with `returnbody=true` returns a `BatchAnswer`."}
    inline_json: {description: "With `false`, a JSON value is a string in the field `value`, instead of JSON in the field `json`."}
    term_regex: {description: Return only the terms that contain a match of this RE2 expression.}
  requestBodies:
    Value:
      description: The value, of up to 1 MiB or the bucket's `max_value_bytes`. It may have any Content-Type, which is stored and defaults to `application/octet-stream`. An empty value needs a type other than JSON or a form.
      content: {"*/*": null}
    Bytes: {required: true, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
    Properties:
      description: The properties to change. `n` means `n_val`.
      content: {application/json: {schema: {$ref: "#/components/schemas/Props"}}}
  headers:
    LastModified: {description: "The time of the newest write, which is omitted until that second has ended."}
    Link: {description: The links that were stored with the value.}
  responses:
    NotAcceptable: null
    Part:
      description: The part of the value that `Range` selects. The other headers are those of the whole value.
      headers: {Content-Range: {schema: {type: string}}, ETag: {$ref: "#/components/headers/ETag"}}
      content: {"*/*": {}}
    RangeNotSatisfiable:
      description: The range starts beyond the end of the value.
      headers: {Content-Range: {schema: {type: string}}}
    Page: null
    OldBucket: null
    Siblings: {description: Concurrent writes have left several values. The body has them in `siblings`.}
    TypedNotFound: {description: "The key has no value, or the bucket type does not exist."}
    BadProperties: {description: "A property is unknown or invalid, and nothing was changed."}
  schemas:
    Switch: {anyOf: [{type: boolean}, {type: string, enum: ["true", "false"]}]}
    Props:
      description: An unknown property returns 400. A response can have further properties, which the Riak-compatible API has stored.
      properties: {hll_precision: {description: "Only for the data type `hll`: an integer from 4 to 16 (default 14) that can be lowered but never raised."}}
    KeyError: null
    OldBucket: null
    Error:
      type: null
      required: null
      additionalProperties: null
      properties: null
      allOf:
        - {$ref: "#/components/schemas/BatchAnswer"}
        - {type: object, required: [code, error], properties: {code: {type: string}, error: {type: string}}}
    BatchAnswer: {properties: {status: {enum: null}}}
    BatchLine: {properties: {json: {description: "The value of a put as JSON, instead of `value` or `base64`."}}}
