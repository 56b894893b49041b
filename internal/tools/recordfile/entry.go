package recordfile

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"cartwheel/client"
	"cartwheel/internal/base/jsonsyntax"
)

// entryDecoder converts the entries of one Consul or etcd export to records with the same keys and bytes.
type entryDecoder struct {
	from         Database
	scope        string // Consul's partition and namespace in the first entry
	hasValue     bool   // an entry of etcd had the field "value"
	hasValueless bool   // an entry of etcd lacked that field
}

// decode converts a valid JSON object. After an error, the record holds the key if it could be parsed.
func (d *entryDecoder) decode(text []byte) (Record, error) {
	if d.from == Consul {
		return d.decodeConsul(text)
	}
	return d.decodeEtcd(text)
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

// isSet reports whether a field is neither missing, empty nor zero.
func isSet(raw []byte) bool {
	text := optionalText(raw)
	return text != "" && text != "0"
}

// keepAsMetadata adds a field to the metadata of v, if the field is set.
func keepAsMetadata(v *client.Value, name string, raw []byte) {
	if !isSet(raw) {
		return
	}

	if v.Meta == nil {
		v.Meta = map[string]string{}
	}
	v.Meta[name] = scalarText(raw)
}

// emptyExportError names the mistakes for which the other store exports nothing without an error.
func (d *entryDecoder) emptyExportError() error {
	if d.from == Consul {
		return errors.New("the export has no entries; check its prefix and its token, " +
			"because Consul silently omits the keys that the token may not read")
	}
	return errors.New("the export has no entries; check its prefix, including any leading slash, and pass --prefix to etcdctl")
}
