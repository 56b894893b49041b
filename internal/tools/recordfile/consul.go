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
	if keepAsMetadata(&value, "consul-session", fields["session"]) {
		d.ephemeral.add(rec.Key)
	}
	if strings.Contains(rec.Key, "\uFFFD") {
		d.replaced.add(rec.Key)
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
