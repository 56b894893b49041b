package recordfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"regexp"

	"cartwheel/client"
	"cartwheel/internal/base/jsonsyntax"
)

// Database names another database whose exports a [Reader] can convert.
type Database string

// These are the values of [Options.From].
const (
	MongoDB  Database = "mongodb"
	DynamoDB Database = "dynamodb"
	CouchDB  Database = "couchdb"
	Consul   Database = "consul"
	Etcd     Database = "etcd"
)

// Describe returns a phrase such as "a MongoDB export", or "" if the database is unknown.
func (d Database) Describe() string {
	return map[Database]string{
		MongoDB:  "a MongoDB export",
		DynamoDB: "a DynamoDB export",
		CouchDB:  "a CouchDB dump",
		Consul:   "a Consul export",
		Etcd:     "an etcd export",
	}[d]
}

// IsKeyValueStore reports whether the database exports keys with values in base64, and not documents.
func (d Database) IsKeyValueStore() bool { return d == Consul || d == Etcd }

// arrayName returns the name of the array that holds the records in a response of the database, or "".
func (d Database) arrayName() string {
	return map[Database]string{DynamoDB: "Items", CouchDB: "rows", Etcd: "kvs"}[d]
}

// parseDocument converts a valid JSON object from an export of o.From to a record. The value is the whole document,
// including the fields of its key.
func (o *Options) parseDocument(text []byte) (rec Record, err error) {
	if o.From != CouchDB && jsonsyntax.IsDeeperThan(text, maxDocumentDepth) {
		return rec, errDocumentTooDeep
	}
	var document []byte
	switch o.From {
	case MongoDB:
		document, err = appendMongoValue(nil, text)
	case DynamoDB:
		document, err = convertDynamoItem(text)
	case CouchDB:
		document, err = extractCouchDocument(text)
	default:
		err = fmt.Errorf("unknown database %q", o.From)
	}
	if err != nil {
		return rec, err
	}
	rec.Values = []client.Value{{ContentType: JSONType, Body: document}}
	rec.Key, err = findKey(document, cmp.Or(o.Key, "_id"), parseDocumentKey)
	if o.Key == "" && errors.Is(err, errNoKey) {
		err = fmt.Errorf(`"_id" %w; use --key to choose another field`, errNoKey)
	}
	if o.From == CouchDB && bytes.Contains(findChild(document, "_attachments"), []byte(`"stub":true`)) {
		o.gaps.stubs++
	}
	return rec, err
}

// shortNumber matches the numbers that are cheap to write out in full.
var shortNumber = regexp.MustCompile(`^-?[\d.]{1,40}([eE]\+?\d\d?)?$`)

// parseDocumentKey is like parseKey, but also accepts fractions and objects, which other databases allow as keys.
func parseDocumentKey(name string, raw []byte) (string, error) {
	if raw[0] == '"' || raw[0] == 'n' {
		return parseKey(name, raw)
	}
	// mongoexport writes the ids 2 and 1234567 as 2.0 and 1.234567E+06 if they are stored as doubles.
	if shortNumber.Match(raw) {
		if n, ok := new(big.Rat).SetString(string(raw)); ok && n.IsInt() {
			return n.RatString(), nil
		}
	}
	return string(raw), nil
}

// extractCouchDocument returns the document in a row of CouchDB's _all_docs.
func extractCouchDocument(row []byte) ([]byte, error) {
	document := findChild(row, "doc")
	if isObject(document) {
		return appendCompact(nil, document), nil
	}
	if problem := findChild(row, "error"); problem != nil {
		return nil, fmt.Errorf("CouchDB returned the error %s instead of a document", truncateName(string(appendCompact(nil, problem))))
	}
	if document != nil {
		return nil, errors.New("the document was deleted in CouchDB, so there is nothing to store")
	}
	return nil, errors.New(`the row has no "doc"; request _all_docs?include_docs=true from CouchDB, and load that response`)
}

// convertFunc appends the plain JSON for a valid JSON value in a database's notation.
type convertFunc func(to, raw []byte) ([]byte, error)

// appendChildren appends a valid JSON object or array, and converts each of its values.
func appendChildren(to, raw []byte, convert convertFunc) (_ []byte, err error) {
	to = append(to, raw[0])
	start := len(to)
	appendChild := func(name string, value []byte) (err error) {
		if len(to) > start {
			to = append(to, ',')
		}
		if isObject(raw) {
			to = append(appendJSONString(to, name), ':')
		}
		to, err = convert(to, value)
		return err
	}
	if isObject(raw) {
		err = eachField(raw, appendChild)
	} else {
		err = eachElement(raw, func(value []byte) error { return appendChild("", value) })
	}
	return append(to, raw[len(raw)-1]), err
}

// onlyField returns the field of a valid JSON value that is an object with exactly one field. Otherwise the name is empty.
func onlyField(raw []byte) (name string, value []byte) {
	if !isObject(raw) {
		return "", nil
	}
	err := eachField(raw, func(field string, raw []byte) error {
		if value != nil {
			return errTooManyFields
		}
		name, value = field, raw
		return nil
	})
	if err != nil {
		return "", nil
	}
	return name, value
}

// scalarText returns the content of a valid JSON string, or the JSON of any other value. raw may be nil.
func scalarText(raw []byte) string {
	if len(raw) > 0 && raw[0] == '"' {
		if text, ok := unquote(raw); ok {
			return string(text)
		}
	}
	return string(raw)
}
