package recordfile

import (
	"encoding/json/jsontext"
	"regexp"
	"slices"
	"strings"
)

// Suggestion holds the options that suit an input which looks like the export of another database. A guess never changes how
// the input is read. A Suggestion is also the error of [NewReader] if the input is unusable without these options.
type Suggestion struct {
	From Database
	Key  string // the caller's Options.Key if that also works with From, and otherwise empty
}

func (s *Suggestion) Error() string {
	return "the input looks like " + s.From.Describe() + "; use --from " + string(s.From)
}

// isRequired reports whether the input is unusable with the given options.
func (s *Suggestion) isRequired(opts *Options) bool {
	if len(opts.Numbers) > 0 {
		return true
	}

	// Each entry would fail with the advice to use --value, which stores the base64 text.
	acceptsAnyField := opts.Value != "" || opts.Columns || opts.From != ""
	return s.From.IsKeyValueStore() && !acceptsAnyField
}

// looksLikeEntry reports whether the object has a key, the numeric field marker and only known fields, and whether its value
// can be base64. The outline lacks a value that is longer than the read buffer.
func (o outline) looksLikeEntry(marker string, known []string) bool {
	folded := outline{fields: map[string]jsontext.Token{}}
	for name, token := range o.fields {
		name = foldCase(name)
		if !slices.Contains(known, name) {
			return false
		}
		folded.fields[name] = token
	}

	if value := folded.fields["value"]; folded.has("value") {
		if _, err := decodeBase64("value", []byte(value.String())); err != nil || value.Kind() != '"' {
			return false
		}
	}
	return folded.has("key") && shortNumber.MatchString(folded.fields[marker].String())
}

var (
	etcdHeader = regexp.MustCompile(`"header"\s*:\s*\{[^{}]*"raft_term"`)
	dynamoItem = regexp.MustCompile(`(?:^[\s\[]*(?:\{\s*"Item"\s*:)?|"Items"\s*:\s*\[)` +
		`\s*\{\s*"[^"]+"\s*:\s*\{\s*"(?:[SNB]"\s*:\s*"|(?:[SNB]S|L)"\s*:\s*\[|M"\s*:\s*\{|BOOL"|NULL")`)
	mongoValue    = regexp.MustCompile(`\{\s*"\$(?:oid|date|binary|number[A-Za-z]+)"`)
	couchRevision = regexp.MustCompile(`"value"\s*:\s*\{\s*"rev"`)
)

// suggestOptions returns better options for an input that begins with the outlined object, or nil. head is the start of the
// input.
func (o outline) suggestOptions(head []byte, opts *Options) *Suggestion {
	var s Suggestion
	var keyPattern string // matches what follows the name of a field that can be the key
	switch {
	case o.looksLikeEntry("flags", consulFields):
		s.From = Consul
	case o.looksLikeEntry("create_revision", etcdFields), o.has("header") && !o.hasKey && etcdHeader.Match(head):
		s.From = Etcd
	case o.has("key") && !o.has("id") && !o.has("_id"): // The value of Cartwheel's own record can contain anything.
	case o.has("total_rows") && o.has("rows") && couchRevision.Match(head), o.has("id") && o.has("key") && couchRevision.Match(head):
		s.From = CouchDB
	case dynamoItem.Match(head), o.has("Items") && o.has("ScannedCount"):
		s.From, keyPattern = DynamoDB, `\s*:\s*\{\s*"[SNB]"`
	case o.has("_index") && o.has("_source"): // Elasticsearch also has "_id", and needs no --from.
	case o.has("_id") && !o.has("_rev") && (mongoValue.Match(head) || !o.hasKey && opts.Key == ""):
		s.From, keyPattern = MongoDB, `\s*:`
	}
	if s.From == "" || s.From == opts.From {
		return nil
	}
	for name := range strings.SplitSeq(opts.Key, ",") {
		if found, err := regexp.Match(`(?i)"`+regexp.QuoteMeta(name)+`"`+keyPattern, head); keyPattern == "" || err != nil || !found {
			return &s
		}
	}
	s.Key = opts.Key
	return &s
}
