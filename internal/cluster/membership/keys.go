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
	// maxKeys limits the stored pairs of key and node. At the limit, the pairs of expired
	// certificates are deleted. If none has expired, new pairs are not stored.
	maxKeys = 16384
)

// Keys records which node has presented which public key, so that a removed node cannot rejoin with
// its old key and a new data directory. It is a grow-only set that gossip spreads, and is safe for
// concurrent use.
type Keys struct {
	store  Store
	digest atomic.Uint64

	mu    sync.Mutex
	pairs keyPairs

	saving sync.Mutex
	saved  uint64 // the digest at the last save
}

// keyPairs maps each "KEY UUID" pair to the expiry of the key's latest certificate, in Unix
// seconds.
type keyPairs map[string]int64

// OpenKeys loads the saved keys from the store.
func OpenKeys(store Store) (*Keys, error) {
	pairs, err := loadFile(store, keysFile, "public keys of the members", decodeJSON[keyPairs])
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

// Credential describes a peer that has presented a valid certificate. UUID is the identity that the
// peer claims.
type Credential struct {
	UUID, Name string
	Key        string // a hash of the public key
	Expires    time.Time
}

// Admit returns an error if the holder of c must not communicate with the members of doc. isRemoved
// is true if the node or its key belongs to a removed member, and false if the node presents
// another member's certificate. If c is accepted and has a member's name, Admit records the key in
// memory, without waiting for the disk.
func (k *Keys) Admit(doc *ring.Document, c Credential) (isRemoved bool, err error) {
	if IsRemoved(doc, c.UUID) {
		return true, fmt.Errorf("the cluster has removed node %s; to join again, that node needs an empty data directory and a new private key", c.Name)
	}
	for _, m := range doc.Members {
		if m.UUID == c.UUID && m.Name != c.Name {
			return false, fmt.Errorf("the certificate belongs to node %s, but the data directory belongs to member %s", c.Name, m.Name)
		}
	}
	if k.isRevoked(doc, c.Key) {
		return true, fmt.Errorf("the certificate of node %s uses the key of a removed node; issue a new key and certificate", c.Name)
	}
	// This includes a node that waits to replace the member with its name, so that the node may
	// reuse that member's key.
	if memberNamed(doc, c.Name) != nil {
		k.add(keyPairs{c.Key + " " + c.UUID: c.Expires.Unix()})
	}
	return false, nil
}

// isRevoked reports whether the key has been presented by a removed node, and not by any current
// member.
func (k *Keys) isRevoked(doc *ring.Document, key string) (revoked bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for pair := range k.pairs {
		switch pairKey, uuid, _ := strings.Cut(pair, " "); {
		case pairKey != key:
		case IsRemoved(doc, uuid):
			revoked = true
		case isMember(doc, uuid):
			return false
		}
	}
	return revoked
}

// add merges pairs into the set and updates the digest. For a known pair it keeps the later expiry.
// At maxKeys, it deletes the expired pairs, and ignores new pairs that still do not fit.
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
		sum := sha256.Sum256(mustMarshal(k.pairs))
		k.digest.Store(binary.BigEndian.Uint64(sum[:]))
	}
}

// Digest returns a hash that is equal on two nodes that know the same keys.
func (k *Keys) Digest() uint64 { return k.digest.Load() }

// Encode returns all keys in the format that Merge accepts.
func (k *Keys) Encode() ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return json.Marshal(k.pairs)
}

// Merge adds the keys that another member knows, and saves the result.
func (k *Keys) Merge(data []byte) error {
	pairs, err := decodeJSON[keyPairs](data)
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
