package auth

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"
)

// tokensFile is a parsed tokens file. It keeps the YAML document so that edits preserve comments.
// The document's list has one entry for each token.
type tokensFile struct {
	document yaml.Node
	tokens   []Token
	removed  []string // the names of removed tokens
}

// listNode returns the YAML node that holds the list of tokens.
func (f *tokensFile) listNode() *yaml.Node { return f.document.Content[0] }

// errEmpty rejects an empty file. Otherwise a reload during a rewrite of the file would lock out
// all clients.
var errEmpty = errors.New(`the file is empty; create a token with "cartwheel token add"`)

// parseTokensFile parses the contents of a tokens file. It rejects an empty or oversized file, and
// tokens with the same name or hash. It also rejects unknown fields, because a misspelled field
// could be the one that restricts a token.
func parseTokensFile(data []byte) (*tokensFile, error) {
	if err := cmp.Or(checkSeparators(data), CheckDirectives(data)); err != nil {
		return nil, err
	}
	f := tokensFile{removed: removedNames(data)}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	if err := decoder.Decode(&f.document); errors.Is(err, io.EOF) {
		return nil, errEmpty
	} else if err != nil {
		return nil, errors.New(Redact(strings.TrimPrefix(err.Error(), "yaml: ")))
	}
	if !errors.Is(decoder.Decode(new(yaml.Node)), io.EOF) {
		return nil, errors.New(`unexpected content after the list of tokens; remove any "---" or "[]" that ends the list too early`)
	}
	if f.listNode().Kind != yaml.SequenceNode {
		return nil, errorAtLine(f.listNode(), errors.New(`expected a list of tokens, each starting with "- name:"`))
	}
	const depth = 3 // tokens, their fields, and the items of buckets
	if err := new(expandedSize).addNode(f.listNode(), depth); err != nil {
		return nil, err
	}
	seen := map[any]int{} // line number by token name and by hash
	for _, entry := range f.listNode().Content {
		t, err := parseToken(entry)
		if err != nil {
			return nil, err
		}
		if line := max(seen[t.Name], seen[t.hash]); line > 0 {
			return nil, errorAtLine(entry, fmt.Errorf("this token has the same name or sha256 as the token on line %d", line))
		}
		seen[t.Name], seen[t.hash] = entry.Line, entry.Line
		f.tokens = append(f.tokens, t)
	}
	return &f, nil
}

func errorAtLine(n *yaml.Node, err error) error { return fmt.Errorf("line %d: %w", n.Line, err) }

func parseToken(entry *yaml.Node) (Token, error) {
	var t Token
	seen := map[string]bool{}
	for i := 0; entry.Kind == yaml.MappingNode && i < len(entry.Content); i += 2 {
		key := entry.Content[i]
		field := strings.ToLower(key.Value)
		if seen[field] {
			return t, errorAtLine(key, fmt.Errorf(`the field %s occurs twice in this token; start each new token with "- "`, field))
		}
		seen[field] = true
		if err := t.setField(field, resolveAlias(entry.Content[i+1])); err != nil {
			return t, errorAtLine(key, err)
		}
	}
	for _, field := range [...]string{"name", "role", "sha256"} {
		if !seen[field] {
			return t, errorAtLine(entry, fmt.Errorf("the token has no %s field", field))
		}
	}
	return t, nil
}

// resolveAlias returns the target of a YAML alias, or n itself if it is not an alias.
func resolveAlias(n *yaml.Node) *yaml.Node {
	if n.Alias != nil {
		return n.Alias
	}
	return n
}

// setField validates one field of a token's YAML entry (name, role, buckets or sha256), and stores
// it in t. It rejects any other field.
func (t *Token) setField(field string, value *yaml.Node) (err error) {
	switch field {
	case "name":
		t.Name, err = value.Value, checkTokenName(value.Value)
	case "role":
		t.Role, err = ParseRole(value.Value)
	case "buckets":
		t.Buckets, err = parsePatterns(value)
	case "sha256":
		hash, hexErr := hex.DecodeString(value.Value)
		if hexErr != nil || len(hash) != len(t.hash) {
			return errors.New("sha256 must be 64 hexadecimal digits (the hash of the token, not the token itself)")
		}
		copy(t.hash[:], hash)
	default:
		err = fmt.Errorf("unknown field %.100q: the fields of a token are name, role, buckets and sha256", Redact(field))
	}
	return err
}

func parsePatterns(value *yaml.Node) ([]Pattern, error) {
	if value.Kind != yaml.SequenceNode || len(value.Content) == 0 {
		return nil, errors.New(`buckets must be a list such as [carts, "logs-*"]; omit the field to allow all buckets`)
	}
	var patterns []Pattern
	for _, n := range value.Content {
		p, err := ParsePattern(resolveAlias(n).Value)
		if err != nil {
			return nil, err
		}
		patterns = append(patterns, p)
	}
	return patterns, nil
}
