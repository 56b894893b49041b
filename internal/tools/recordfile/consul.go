package recordfile

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"cartwheel/client"
)

// consulFields are the fields of an entry from "consul kv export" or from Consul's HTTP API, which capitalizes them.
var consulFields = []string{"key", "value", "flags", "namespace", "partition", "session", "lockindex", "createindex", "modifyindex"}

var (
	errConsulSession = errors.New("a session holds the key, which would be neither locked nor released here; " +
		"to store such keys permanently, load the output of jq 'del(.[].Session)', or else remove them from the export")
	errConsulKey = errors.New("the key contains U+FFFD, which Consul exports in place of bytes that are not UTF-8; " +
		"correct the key in the export")
)

// decodeConsul converts an entry of Consul, whose key is text and whose value is base64.
func (d *entryDecoder) decodeConsul(text []byte) (rec Record, err error) {
	fields, err := d.splitFields(text, consulFields)
	if err != nil {
		return rec, err
	}
	if rec.Key, err = parseKey("key", fields["key"]); err != nil {
		return rec, err
	}
	if err := d.checkScope(fields); err != nil {
		return rec, err
	}

	if fields["value"] == nil {
		return rec, errors.New(`the entry has no "value"; load the output of "consul kv export"`)
	}
	value, err := decodeEntryValue(fields["value"])
	if err != nil {
		return rec, err
	}

	flags := cmp.Or(optionalText(fields["flags"]), "0")
	if _, err := strconv.ParseUint(flags, 10, 64); err != nil {
		return rec, errors.New(`"flags" is not an unsigned 64-bit integer; load the export as Consul wrote it`)
	}
	for _, name := range []string{"flags", "namespace", "partition"} {
		keepAsMetadata(&value, "consul-"+name, fields[name])
	}
	if isSet(fields["session"]) {
		return rec, errConsulSession
	}
	if strings.Contains(rec.Key, "\uFFFD") {
		return rec, errConsulKey
	}

	rec.Values = []client.Value{value}
	return rec, nil
}

// checkScope refuses an entry from another partition or namespace than the first entry, because their keys could collide.
func (d *entryDecoder) checkScope(fields map[string][]byte) error {
	partition := cmp.Or(optionalText(fields["partition"]), "default")
	namespace := cmp.Or(optionalText(fields["namespace"]), "default")
	scope := partition + "/" + namespace

	d.scope = cmp.Or(d.scope, scope)
	if scope != d.scope {
		return fmt.Errorf("the entry is in the partition and namespace %q, but the first entry is in %q; "+
			"export each namespace separately, and load it into its own bucket", truncateName(scope), truncateName(d.scope))
	}
	return nil
}
