package recordfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"cartwheel/client"
)

// etcdFields are the fields of an entry from "etcdctl get -w json" or from etcd's JSON gateway. Both omit empty fields.
var etcdFields = []string{"key", "value", "lease", "create_revision", "mod_revision", "version"}

var (
	errEtcdKeysOnly = errors.New("the entries have no values, so nothing was loaded; export them without --keys-only, " +
		`or, if the values really are empty, load the output of jq '.kvs[].value //= ""'`)
	errEtcdLease = errors.New("the key has a lease, but would never expire here; " +
		"to store such keys permanently, load the output of jq 'del(.kvs[].lease)', or else remove them from the export")
)

// decodeEtcd converts an entry of etcd, whose key and value are both base64.
func (d *entryDecoder) decodeEtcd(text []byte) (rec Record, err error) {
	fields, err := d.splitFields(text, etcdFields)
	if err != nil {
		return rec, err
	}

	var key []byte
	if err := decodeBase64Field("key", fields["key"], &key); err != nil {
		return rec, err
	}
	if len(key) == 0 { // Base64 ignores line breaks.
		return rec, fmt.Errorf(`"key" %w`, errNoKey)
	}
	rec.Key = string(key)

	if raw := fields["value"]; raw == nil || string(raw) == "null" {
		d.hasValueless = true
	} else {
		d.hasValue = true
	}
	value, err := decodeEntryValue(fields["value"])
	if err != nil {
		return rec, err
	}
	if isSet(fields["lease"]) {
		return rec, errEtcdLease
	}

	rec.Values = []client.Value{value}
	return rec, nil
}

// refuseKeysOnly reads ahead to the first entry of etcd that has a value. An entry from --keys-only looks exactly like a key with
// an empty value, and must not overwrite a real value. An input that starts with too many such entries is therefore refused.
func (r *Reader) refuseKeysOnly() error {
	for size := 0; len(r.lookahead) < maxLookahead && size < MaxRecordBytes; {
		record, err := r.parser.nextRecord()
		if errors.Is(err, io.EOF) {
			break
		}
		if recordErr, ok := errors.AsType[*Error](err); ok {
			size += len(recordErr.Key)
		} else if err != nil {
			return err
		}

		r.lookahead = append(r.lookahead, result{record, err})
		if r.opts.entries.hasValue {
			return nil
		}
		size += len(record.Key)
	}

	if r.opts.entries.hasValueless {
		return errEtcdKeysOnly
	}
	return nil
}

// etcdPages checks that a sequence of etcd's responses has all the keys that etcd has counted.
type etcdPages struct {
	entries   int  // number of entries in all complete responses
	more      bool // a limit has cut the last response short
	remaining int  // number of keys that the last response has left out
	hasGap    bool // a response did not count the keys that its predecessor had left out
	omitted   int  // number of keys that responses without "more" have counted, but do not have
}

// add checks a response, given as valid JSON without its entries. total is the number of entries in the input so far.
func (p *etcdPages) add(envelope []byte, total int) error {
	var counted json.Number // The gateway writes numbers as strings.
	var more bool
	err := eachField(envelope, func(name string, raw []byte) error {
		switch name {
		case "header", "code":
			return nil
		case "kvs":
			return decodeField(name, raw, new([]struct{}))
		case "count":
			return decodeField(name, raw, &counted)
		case "more":
			return decodeField(name, raw, &more)
		case "message":
			return fmt.Errorf("the response reports the error %q", truncateName(scalarText(raw)))
		}
		return fmt.Errorf(`the response has the field %q, so it does not come from "etcdctl get"`, truncateName(name))
	})
	if err != nil {
		return err
	}
	count, err := strconv.Atoi(cmp.Or(counted.String(), "0"))
	if err != nil {
		return errors.New(`"count" is not a number of keys`)
	}

	entries := total - p.entries
	if count > entries && !more {
		p.omitted += count - entries
	}

	if p.more && count != p.remaining {
		p.hasGap = true
	}
	p.entries = total
	p.more = more
	p.remaining = count - entries
	return nil
}

// describeGaps describes the keys that etcd has counted, but that the responses lack.
func (p *etcdPages) describeGaps() (texts []string) {
	if p.omitted > 0 {
		texts = append(texts, fmt.Sprintf("it has only %d of the %d keys that it counts, as with --count-only or a filter; "+
			"export the keys again", p.entries, p.entries+p.omitted))
	}
	if p.hasGap {
		texts = append(texts, "the counts of the pages do not add up, so keys may be missing; export all pages with the same --rev")
	}
	if p.more {
		texts = append(texts, `the last response has "more":true, so etcd has further keys; `+
			"export them without --limit, or append the remaining pages")
	}
	return texts
}
