package client

import (
	"container/list"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// The limits of a session.
const (
	maxSessionKeys  = 10_000
	sessionLifetime = 5 * time.Minute
	// maxImportedTokens limits the tokens of one imported key. A key has at most one token for each
	// call that ran concurrently.
	maxImportedTokens = 1024
)

// tokenStore holds the tokens of a session. It is safe for concurrent use.
type tokenStore struct {
	mu     sync.Mutex
	byPath map[string]*list.Element
	order  list.List // of *keyTokens, with the least recently updated key first
}

// keyTokens holds the tokens of one key that no response has replaced yet. Its JSON form is part of an
// exported session.
type keyTokens struct {
	Path    string   `json:"k"`
	Tokens  []string `json:"t"`
	Expires int64    `json:"e"` // in Unix seconds
}

func newTokenStore() *tokenStore { return &tokenStore{byPath: map[string]*list.Element{}} }

// get returns a copy of the tokens of a key, or nil if they have expired.
func (s *tokenStore) get(path string, now time.Time) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.byPath[path]; e != nil && !e.Value.(*keyTokens).isExpired(now) {
		return slices.Clone(e.Value.(*keyTokens).Tokens)
	}
	return nil
}

func (k *keyTokens) isExpired(now time.Time) bool { return k.Expires < now.Unix() }

// replace stores the token of a response in place of the tokens that its request had. The tokens that
// concurrent calls have stored in the meantime remain.
func (s *tokenStore) replace(path string, sent []string, token string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.updateLocked(keyTokens{path, []string{token}, now.Add(sessionLifetime).Unix()}, sent, now)
}

// updateLocked removes the tokens in replaced from a key, and adds those of added. It evicts the
// oldest keys if they have expired or the store is full.
func (s *tokenStore) updateLocked(added keyTokens, replaced []string, now time.Time) {
	if e := s.byPath[added.Path]; e != nil {
		if old := s.order.Remove(e).(*keyTokens); !old.isExpired(now) {
			kept := slices.DeleteFunc(old.Tokens, func(t string) bool { return slices.Contains(replaced, t) || slices.Contains(added.Tokens, t) })
			added.Tokens, added.Expires = append(kept, added.Tokens...), max(added.Expires, old.Expires)
		}
	}
	s.byPath[added.Path] = s.order.PushBack(&added)
	for e := s.order.Front(); e != nil && (s.order.Len() > maxSessionKeys || e.Value.(*keyTokens).isExpired(now)); e = s.order.Front() {
		delete(s.byPath, s.order.Remove(e).(*keyTokens).Path)
	}
}

// exportPrefix starts an exported session, and names the version of its format.
const exportPrefix = "s1."

// export encodes the keys that have not expired.
func (s *tokenStore) export(now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := []*keyTokens{}
	for e := s.order.Front(); e != nil; e = e.Next() {
		if k := e.Value.(*keyTokens); !k.isExpired(now) {
			keys = append(keys, k)
		}
	}
	text, _ := json.Marshal(keys) // Strings and integers can always be encoded.
	return exportPrefix + base64.RawURLEncoding.EncodeToString(text)
}

// merge adds the keys of an exported session. The text may come from a cookie, so merge validates all
// of it first, and lets no key live longer than sessionLifetime.
func (s *tokenStore) merge(exported string, now time.Time) error {
	if exported == "" {
		return nil
	}
	encoded, ok := strings.CutPrefix(exported, exportPrefix)
	if !ok {
		return fmt.Errorf("it does not start with %q", exportPrefix)
	}
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return err
	}
	var keys []keyTokens
	if err := json.Unmarshal(text, &keys); err != nil {
		return err
	}
	for _, k := range keys {
		if k.Path == "" || len(k.Tokens) > maxImportedTokens || slices.ContainsFunc(k.Tokens, func(t string) bool { return !isSessionToken(t) }) {
			return errors.New("it has an invalid key or token")
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range keys {
		if k.Expires = min(k.Expires, now.Add(sessionLifetime).Unix()); !k.isExpired(now) {
			s.updateLocked(k, nil, now)
		}
	}
	return nil
}

// isSessionToken reports whether text has the alphabet of a token, so that a header can carry it.
func isSessionToken(text string) bool { return sessionTokenPattern.MatchString(text) }

var sessionTokenPattern = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)
