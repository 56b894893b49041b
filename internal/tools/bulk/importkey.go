package bulk

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"mime"
	"slices"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/base/stabletext"
)

// These errors explain why a key is left unchanged. The vector clocks of two clusters are not
// comparable, so the import cannot know which side is newer.
var (
	errDiffers   = errors.New("the key has different values in Cartwheel than in Riak")
	errGone      = errors.New("the key was deleted in Cartwheel")
	errMayBeGone = errors.New("the interrupted import had passed this key, but Cartwheel lacks its value, which is new in Riak or " +
		"was deleted in Cartwheel; to copy it, add --replace or remove the checkpoint")
)

// keyCopy is the state of copying one key from Riak. It is kept across retries.
type keyCopy struct {
	from    *Riak
	to      *storer
	key     client.Key
	replace bool
	isQuick bool // see Importer.isQuick
	// wasFinished says that an interrupted import has finished the key, which must therefore only be compared.
	wasFinished bool
	lists       listSet
	limit       valueLimit

	tombstone bool // Riak has a tombstone
	isSurplus bool // the key has a value in Cartwheel, but none in Riak

	values []client.Value // Riak's values, read once so that all attempts write the same
	salt   string         // makes the request ids of replacing writes without a context unique
	wrote  bool

	dataType   client.DataType    // of the bucket, or of a key that has turned out to be a counter
	typed      *client.TypedValue // Riak's value if dataType is set, read once
	typedWrite *typedWrite        // nil until typed has been compared with Cartwheel

	removesFirst bool // see planInOrder
}

// strictQuorum returns the options for a quorum of owners, so that later reads and the final count
// see every write.
func strictQuorum() client.Quorum { return client.Quorum{Consistency: client.ConsistencyQuorum} }

// copyOnce makes one attempt to give the key the values that it has in Riak. It writes nothing if
// the values are already equal, or if the key has no value in Riak. Unless c.replace is set, it
// returns errDiffers or errGone instead of overwriting a change made in Cartwheel.
func (c *keyCopy) copyOnce(ctx context.Context) (err error) {
	if c.values == nil {
		if err := c.readSource(ctx); err != nil {
			return err
		}
	}
	if c.values == nil {
		target, err := c.headTarget(ctx)
		c.isSurplus = target != nil
		return err
	}
	if c.dataType != "" {
		return c.copyTypedOnce(ctx)
	}
	if consistent, err := c.to.isConsistent(ctx); err != nil {
		return err
	} else if consistent {
		return c.copyConsistentOnce(ctx)
	}
	want := fingerprints(c.values)
	have, readContext, err := c.readTarget(ctx)
	switch {
	case err != nil, len(have) == len(want) && isSubset(have, want):
		return err
	case c.replace:
		return c.writeMissing(ctx, want, nil, readContext)
	case readContext == "":
		return c.writeMissing(ctx, want, nil, "")
	case len(have) == 0:
		return errGone
	case !isSubset(have, want):
		return errDiffers
	}
	// Some siblings are missing. Either an import was interrupted between them, or a client has
	// resolved them. In the second case the object remembers the request ids of the writes, so they
	// are not stored again.
	if err := c.writeMissing(ctx, want, have, ""); err != nil {
		return err
	}
	if have, _, err = c.readTarget(ctx); err == nil && !isSubset(want, have) {
		return errDiffers
	}
	return err
}

// getSource reads the key from all of Riak's primaries. A quick pass does so only if a quorum has
// no trace of the key.
func (c *keyCopy) getSource(ctx context.Context) (riakObject, error) {
	if c.isQuick {
		o, err := c.from.getObject(ctx, c.key)
		if err != nil || len(o.values) > 0 || o.tombstone {
			return o, err
		}
	}
	return c.from.getFromAllPrimaries(ctx, c.key)
}

// readSource sets c.values to the key's values in Riak, if it has any and they can be copied exactly.
func (c *keyCopy) readSource(ctx context.Context) error {
	o, err := c.getSource(ctx)
	if err != nil {
		return err
	}
	c.tombstone = o.tombstone

	hasVanished := len(o.values) == 0 && !c.tombstone && !c.lists.isOnlyInCartwheel()
	if hasVanished {
		if err := c.from.checkNameArrives(ctx, c.key); err != nil {
			return err
		}
	}

	if c.dataType != "" {
		err = checkOnlyTyped(o.values)
	} else {
		err = cmp.Or(checkForCounter(c.key, o.values), checkStorable(o.values))
	}
	if errors.Is(err, errRiakCounter) {
		c.dataType = client.TypeCounter
	} else if err != nil {
		return err
	}

	// If max_value_bytes refuses any write, it must refuse the first, which replaces the old values.
	slices.SortStableFunc(o.values, func(a, b client.Value) int { return cmp.Compare(len(b.Body), len(a.Body)) })
	c.values = o.values
	return nil
}

// readOptions returns the options for a read of all of the key's values in Cartwheel. A consistent type needs none, and
// would warn of them.
func (c *keyCopy) readOptions(ctx context.Context) (client.GetOptions, error) {
	if consistent, err := c.to.isConsistent(ctx); consistent || err != nil {
		return client.GetOptions{}, err
	}
	return client.GetOptions{Quorum: strictQuorum(), Resolve: client.ResolveSiblings}, nil
}

// readTarget returns the fingerprints of the key's values in Cartwheel, and the context of the
// read. The context is empty if the key was never written.
func (c *keyCopy) readTarget(ctx context.Context) (have []string, readContext string, err error) {
	opts, err := c.readOptions(ctx)
	if err != nil {
		return nil, "", err
	}

	o, err := c.to.client.Get(ctx, c.key, opts)
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		return nil, missing.Context, nil
	}
	if err != nil {
		return nil, "", err
	}
	return fingerprints(o.Values), o.Context, nil
}

// writeMissing stores those of Riak's values whose fingerprints are not in have, and sets c.wrote.
// want holds the fingerprints of c.values. All writes use readContext, so they become siblings, and
// writeMissing fails if the bucket would not keep them. Each request id is derived from the
// content, so that two concurrent imports store a value only once.
func (c *keyCopy) writeMissing(ctx context.Context, want, have []string, readContext string) error {
	if len(want) > 1 {
		if err := c.to.checkAllowsSiblings(ctx); err != nil {
			return err
		}
	}
	// After a bucket was dropped, one owner may still have a tombstone that the others have reaped.
	// That tombstone would supersede a write that reuses the request id of an earlier import.
	if c.replace && readContext == "" && c.salt == "" {
		c.salt = client.NewRequestID()
	}
	c.wrote = true
	for i, v := range c.values {
		if slices.Contains(have, want[i]) {
			continue
		}
		id := sha256.Sum256(stabletext.Format("%q %q %q", c.key, want[i], cmp.Or(readContext, c.salt)))
		opts := client.PutOptions{Quorum: strictQuorum(), Context: readContext, AddSibling: true, RequestID: requestIDOf(id)}
		if err := c.put(ctx, v, opts); err != nil {
			return err
		}
	}
	return nil
}

func isSubset(subset, set []string) bool {
	return !slices.ContainsFunc(subset, func(s string) bool { return !slices.Contains(set, s) })
}

// fingerprints returns a distinct fingerprint for each value. Identical siblings are distinguished
// by a sequence number.
func fingerprints(values []client.Value) (prints []string) {
	seen := map[[sha256.Size]byte]int{}
	for _, v := range values {
		sum := hashValue(v)
		seen[sum]++
		prints = append(prints, fmt.Sprintf("%x %d", sum, seen[sum]))
	}
	return prints
}

// hashValue hashes the parts of a value that a node stores, normalized so that the formatting of
// the headers does not matter.
func hashValue(v client.Value) [sha256.Size]byte {
	var extra []string
	for name, lines := range v.Extra {
		for _, line := range lines {
			if name == "Link" {
				line = strings.ReplaceAll(line, ",", "%2C")
			}
			// A comma separates index terms only if white space follows it.
			for entry := range strings.SplitSeq(strings.ReplaceAll(line, ",\t", ", "), ", ") {
				extra = append(extra, name+":"+strings.TrimSpace(entry))
			}
		}
	}
	slices.Sort(extra)
	// The error can be ignored, because a node rejects a malformed content type when the value is
	// written.
	media, params, _ := mime.ParseMediaType(cmp.Or(v.ContentType, "application/octet-stream"))
	return sha256.Sum256(stabletext.Format("%q %q %q %q %q %x",
		media, params["charset"], v.ContentEncoding, v.Meta, extra, sha256.Sum256(v.Body)))
}
