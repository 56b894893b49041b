package membership

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/ring"
)

const (
	keysFile = "peer-keys.json"
	// maxKeys bounds the pairs of key and node. At the bound those of expired certificates go; if none has expired, new pairs
	// are not remembered.
	maxKeys = 16384
)

// Keys remembers which node has shown which public key, so that the key of a removed node is of no use with a new data
// directory either. It is a set that grows, and gossip spreads it. It is safe for concurrent use.
type Keys struct {
	store  Store
	digest atomic.Uint64

	mu    sync.Mutex
	pairs keyPairs

	saving sync.Mutex
	saved  uint64 // the digest of what the store has
}

// keyPairs has for each "KEY UUID" when the last certificate of that key expires, in Unix seconds.
type keyPairs map[string]int64

func decodeKeys(data []byte) (pairs keyPairs, err error) {
	err = json.Unmarshal(data, &pairs)
	return pairs, err
}

// OpenKeys returns the keys that the store has.
func OpenKeys(store Store) (*Keys, error) {
	pairs, err := load(store, keysFile, "public keys of the members", decodeKeys)
	if err != nil {
		return nil, err
	}
	k := &Keys{store: store, pairs: keyPairs{}}
	if pairs != nil {
		k.add(*pairs)
	}
	k.saved = k.Digest()
	return k, nil
}

// Credential is what a node has shown: a valid certificate, and the uuid that it claims.
type Credential struct {
	UUID, Name string
	Key        string // a hash of the public key
	Expires    time.Time
}

// Admit returns why the holder of c may not talk to the members of doc, nil if it may. isRemoved tells a removed node from one
// with another member's certificate. Admit remembers the key, and does not wait for the disk.
func (k *Keys) Admit(doc *ring.Document, c Credential) (isRemoved bool, err error) {
	if Removed(doc, c.UUID) {
		return true, fmt.Errorf("the cluster has removed node %s; to join again, that node needs an empty data directory and a new private key", c.Name)
	}
	for _, m := range doc.Members {
		if m.UUID == c.UUID && m.Name != c.Name {
			return false, fmt.Errorf("the certificate belongs to node %s, but the data directory belongs to member %s", c.Name, m.Name)
		}
	}
	if k.revoked(doc, c.Key) {
		return true, fmt.Errorf("the certificate of node %s uses the key of a removed node; issue a new key and certificate", c.Name)
	}
	// Also that of a node which waits to replace the member of its name, and may keep that member's key.
	if memberNamed(doc, c.Name) != nil {
		k.add(keyPairs{c.Key + " " + c.UUID: c.Expires.Unix()})
	}
	return false, nil
}

// revoked reports whether a removed node has shown the key, and no member has.
func (k *Keys) revoked(doc *ring.Document, key string) (is bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for pair := range k.pairs {
		switch shown, uuid, _ := strings.Cut(pair, " "); {
		case shown != key:
		case Removed(doc, uuid):
			is = true
		case member(doc, uuid):
			return false
		}
	}
	return is
}

func (k *Keys) add(pairs keyPairs) {
	k.mu.Lock()
	defer k.mu.Unlock()
	changed := false
	if len(k.pairs) >= maxKeys {
		now := time.Now().Unix()
		maps.DeleteFunc(k.pairs, func(_ string, expires int64) bool { return expires < now })
		changed = len(k.pairs) < maxKeys
	}
	for pair, expires := range pairs {
		if had, known := k.pairs[pair]; expires > had && (known || len(k.pairs) < maxKeys) {
			k.pairs[pair], changed = expires, true
		}
	}
	if changed {
		sum := sha256.Sum256(encode(k.pairs))
		k.digest.Store(binary.BigEndian.Uint64(sum[:]))
	}
}

// Digest is equal on two nodes that know the same keys.
func (k *Keys) Digest() uint64 { return k.digest.Load() }

// Encode returns what Merge takes.
func (k *Keys) Encode() ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return json.Marshal(k.pairs)
}

// Merge takes in the keys that another member knows, durably.
func (k *Keys) Merge(data []byte) error {
	pairs, err := decodeKeys(data)
	if err != nil {
		return fmt.Errorf("malformed list of member keys: %w", err)
	}
	k.add(pairs)
	return k.Save()
}

// Save stores the keys if they have changed.
func (k *Keys) Save() error {
	k.saving.Lock()
	defer k.saving.Unlock()
	digest := k.Digest()
	if digest == k.saved {
		return nil
	}
	data, err := k.Encode()
	if err == nil {
		err = k.store.Save(keysFile, data)
	}
	if err == nil {
		k.saved = digest
	}
	return err
}
