package recordfile

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"cartwheel/client"
	"cartwheel/internal/base/jsonsyntax"
)

// entryDecoder converts the entries of one Consul or etcd export to records with the same keys and bytes. It also collects the
// facts for the warnings.
type entryDecoder struct {
	from     Database
	scope    string // Consul's partition and namespace in the first entry
	hasValue bool   // an entry of etcd had the field "value"

	ephemeral keyTally // keys with a lease or a session
	valueless keyTally // keys of etcd without the field "value"
	replaced  keyTally // keys of Consul that contain U+FFFD
	escaped   keyTally // keys that cannot be written as a plain path
}

// keyTally counts the keys that a warning applies to, and keeps the first key as an example.
type keyTally struct {
	count int
	first string
}

func (t *keyTally) add(key string) {
	if t.count == 0 {
		t.first = truncateName(key)
	}
	t.count++
}

// decode converts a valid JSON object. After an error, rec.Key holds the key if it could be parsed.
func (d *entryDecoder) decode(text []byte) (rec Record, err error) {
	if d.from == Consul {
		rec, err = d.decodeConsul(text)
	} else {
		rec, err = d.decodeEtcd(text)
	}
	if err != nil {
		return rec, err
	}

	if !isPlainPath(rec.Key) {
		d.escaped.add(rec.Key)
	}
	return rec, nil
}

// splitFields returns the fields of a valid JSON object by their names in lower case. An unknown or repeated field is an
// error, because its data would be lost.
func (d *entryDecoder) splitFields(text []byte, known []string) (map[string][]byte, error) {
	fields := map[string][]byte{}
	err := eachField(text, func(name string, raw []byte) error {
		folded := foldCase(name)
		if !slices.Contains(known, folded) {
			return fmt.Errorf("an entry of %s has no field %q; check --from, or remove the field", d.from.Describe(), truncateName(name))
		}
		if fields[folded] != nil {
			return fmt.Errorf("the field %q occurs twice; remove one of them", name)
		}
		fields[folded] = raw
		return nil
	})
	if err != nil {
		return nil, err
	}

	if optionalText(fields["key"]) == "" {
		return nil, fmt.Errorf(`"key" %w`, errNoKey)
	}
	return fields, nil
}

// optionalText is like scalarText, but returns "" for null.
func optionalText(raw []byte) string {
	if string(raw) == "null" {
		return ""
	}
	return scalarText(raw)
}

// decodeEntryValue decodes the base64 of an entry's value. A missing or null value is empty.
func decodeEntryValue(raw []byte) (client.Value, error) {
	body := []byte{}
	if raw != nil {
		if err := decodeBase64Field("value", raw, &body); err != nil {
			return client.Value{}, err
		}
	}
	return client.Value{ContentType: detectContentType(body), Body: body}, nil
}

// detectContentType chooses the content type for a value from a store that has no content types.
func detectContentType(body []byte) string {
	isControl := func(r rune) bool { return r < ' ' && !strings.ContainsRune(whitespace, r) }
	if !utf8.Valid(body) || bytes.ContainsFunc(body, isControl) {
		return BinaryType
	}

	start := bytes.TrimLeft(body, whitespace)
	mayBeDocument := isObject(start) || bytes.HasPrefix(start, []byte("["))
	if mayBeDocument && jsonsyntax.IsValid(body) {
		return JSONType
	}
	return TextType
}

// keepAsMetadata adds a field to the metadata of v, unless the field is missing, empty or zero. It reports whether it did so.
func keepAsMetadata(v *client.Value, name string, raw []byte) bool {
	text := optionalText(raw)
	if text == "" || text == "0" {
		return false
	}

	if v.Meta == nil {
		v.Meta = map[string]string{}
	}
	v.Meta[name] = text
	return true
}

// isPlainPath reports whether a URL below /v1 can name the key without escaping its slashes.
func isPlainPath(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return false
		}
	}
	return true
}

// emptyExportWarning names the mistakes for which the other store exports nothing without an error.
func (d *entryDecoder) emptyExportWarning() string {
	if d.from == Consul {
		return "the export has no entries; check its prefix and its token, because Consul silently omits the keys that the token may not read"
	}
	return "the export has no entries; check its prefix, including any leading slash, and pass --prefix to etcdctl"
}

// warnings describes the keys that may differ from those in the other store, or that behave differently here.
func (d *entryDecoder) warnings() (texts []string) {
	warn := func(t keyTally, text string) {
		if t.count > 0 {
			texts = append(texts, fmt.Sprintf("%s (%d of the keys, such as %q)", text, t.count, t.first))
		}
	}
	warn(d.ephemeral, "leases and sessions do not move, so their keys stay until you delete them")
	warn(d.valueless, "an entry without a value is loaded as an empty value")
	warn(d.replaced, "Consul exports bytes that are not UTF-8 as U+FFFD, so check the names that contain this character")
	warn(d.escaped, `if a key starts or ends with a slash, or has an empty, "." or ".." segment, write its slashes as %2F in URLs`)
	return texts
}
