package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Role says what a token may do. Each role includes those before it.
type Role uint8

// The roles.
const (
	Read Role = iota + 1
	Write
	Admin
)

var roleNames = []string{Read: "read", Write: "write", Admin: "admin"}

// String returns the role as people write it.
func (r Role) String() string { return roleNames[r] }

// ParseRole reads a role in any case.
func ParseRole(text string) (Role, error) {
	if i := slices.Index(roleNames, strings.ToLower(strings.TrimSpace(text))); i > 0 {
		return Role(i), nil
	}
	return 0, fmt.Errorf("unknown role %q: use read, write or admin", Redact(text))
}

// Token is what a node knows of a token: all but the secret.
type Token struct {
	Name    string
	Role    Role
	Buckets []Pattern // none: all buckets
	hash    [sha256.Size]byte
}

// secretPrefix lets people and scanners recognize a secret that has gone astray.
const secretPrefix = "cwt_"

var (
	validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)
	secrets   = regexp.MustCompile(`(?i)` + secretPrefix + `[a-z2-7]{20,}`)
)

// Redact returns text without the secrets in it. People paste them into the wrong field, or into a URL.
func Redact(text string) string { return secrets.ReplaceAllLiteralString(text, secretPrefix+"...") }

// NewToken makes a token and its secret. The secret has 256 random bits, so a fast hash is enough to keep it.
func NewToken(name string, role Role, buckets ...string) (t Token, secret string, err error) {
	if err := checkName(name); err != nil {
		return Token{}, "", err
	}
	t = Token{Name: name, Role: role}
	for _, text := range buckets {
		p, err := ParsePattern(text)
		if err != nil {
			return Token{}, "", err
		}
		t.Buckets = append(t.Buckets, p)
	}
	var random [32]byte
	rand.Read(random[:]) // never fails
	secret = secretPrefix + strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(random[:]))
	t.hash = hashOf(secret)
	return t, secret, nil
}

func hashOf(secret string) [sha256.Size]byte {
	var room [64]byte // spares an allocation
	return sha256.Sum256(append(room[:0], secret...))
}

func checkName(name string) error {
	if !validName.MatchString(name) || secrets.MatchString(name) {
		return fmt.Errorf("%.80q is not a valid token name: use up to 64 letters, digits and . _ @ -", Redact(name))
	}
	return nil
}

// Allows reports whether t has the role in a bucket. The names are decoded; the type "" is the default one.
func (t *Token) Allows(role Role, bucketType, bucket string) bool {
	return t.Role >= role &&
		(len(t.Buckets) == 0 || slices.ContainsFunc(t.Buckets, func(p Pattern) bool { return p.matches(bucketType, bucket) }))
}

// AllowsAll reports whether t has the role in every bucket that there can be.
func (t *Token) AllowsAll(role Role) bool {
	return t.Role >= role && (len(t.Buckets) == 0 || slices.Contains(t.Buckets, Pattern{"*", "*"}))
}

// Sees reports whether t may read some bucket of a type.
func (t *Token) Sees(bucketType string) bool {
	return len(t.Buckets) == 0 || slices.ContainsFunc(t.Buckets, func(p Pattern) bool { return p.matchesType(bucketType) })
}

// Patterns returns the token's buckets as people write them.
func (t *Token) Patterns() []string {
	texts := make([]string, len(t.Buckets))
	for i, p := range t.Buckets {
		texts[i] = p.String()
	}
	return texts
}
