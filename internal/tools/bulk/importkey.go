package bulk

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"mime"
	"slices"
	"strings"

	"cartwheel/client"
)

// Why a key is left as it is. The clocks of two clusters cannot tell which side is newer.
var (
	errDiffers = errors.New("the key has different values in Cartwheel than in Riak")
	errGone    = errors.New("the key was deleted in Cartwheel")
)

// keyCopy is a key on its way from Riak.
type keyCopy struct {
	from    *Riak
	to      *storer
	key     client.Key
	replace bool

	values []client.Value // Riak's; read once, so that all attempts write the same
	salt   string         // for the names of writes without a context
	wrote  bool
}

// owners makes reads and the final count see all that was written.
func owners() client.Quorum { return client.Quorum{Consistency: client.ConsistencyStrict} }

// try makes one attempt at giving the key Riak's values.
func (c *keyCopy) try(ctx context.Context) (err error) {
	if c.values == nil {
		if c.values, err = c.from.values(ctx, c.key); err != nil || len(c.values) == 0 {
			return err
		}
	}
	want := fingerprints(c.values)
	have, read, err := c.here(ctx)
	switch {
	case err != nil, len(have) == len(want) && among(have, want):
		return err
	case c.replace:
		return c.write(ctx, want, nil, read)
	case read == "":
		return c.write(ctx, want, nil, "")
	case len(have) == 0:
		return errGone
	case !among(have, want):
		return errDiffers
	}
	// Some siblings are missing. Either an import broke off between them, or a client has resolved them. In the second
	// case the key knows the writes by their names, and does not store them again.
	if err := c.write(ctx, want, have, ""); err != nil {
		return err
	}
	if have, _, err = c.here(ctx); err == nil && !among(want, have) {
		return errDiffers
	}
	return err
}

// here returns the fingerprints of what the key holds in the cluster, and their context: "" if it was never written.
func (c *keyCopy) here(ctx context.Context) (have []string, read string, err error) {
	o, err := c.to.client.Get(ctx, c.key, client.GetOptions{Quorum: owners(), Resolve: client.ResolveSiblings})
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		return nil, missing.Context, nil
	}
	if err != nil {
		return nil, "", err
	}
	return fingerprints(o.Values), o.Context, nil
}

// write stores the values that the key does not have. All get the same context, and so become siblings. The name of a
// write follows from its content, so that two imports at once store it once.
func (c *keyCopy) write(ctx context.Context, want, have []string, read string) error {
	if len(want) > 1 {
		if err := c.to.keepsSiblings(ctx); err != nil {
			return err
		}
	}
	// After a drop, one owner may still have a tombstone that the others have reaped. It would replace a write that has the
	// name of an earlier one.
	if c.replace && read == "" && c.salt == "" {
		c.salt = client.NewRequestID()
	}
	c.wrote = true
	for i, v := range c.values {
		if slices.Contains(have, want[i]) {
			continue
		}
		id := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", c.key, want[i], cmp.Or(read, c.salt)))
		id[0] = 0 // or by chance it looks like an Idempotency-Key, which owners remember even after the key is gone
		opts := client.PutOptions{Quorum: owners(), Context: read, RequestID: hex.EncodeToString(id[:16])}
		if _, err := c.to.client.Put(ctx, c.key, v, opts); err != nil {
			return err
		}
	}
	return nil
}

func among(some, all []string) bool {
	return !slices.ContainsFunc(some, func(s string) bool { return !slices.Contains(all, s) })
}

// fingerprints returns a different text for each value: equal siblings are numbered.
func fingerprints(values []client.Value) (prints []string) {
	seen := map[[sha256.Size]byte]int{}
	for _, v := range values {
		sum := fingerprint(v)
		seen[sum]++
		prints = append(prints, fmt.Sprintf("%x %d", sum, seen[sum]))
	}
	return prints
}

// fingerprint hashes what a node keeps of a value, however the headers were spelled.
func fingerprint(v client.Value) [sha256.Size]byte {
	var extra []string
	for name, lines := range v.Extra {
		for _, line := range lines {
			if name == "Link" {
				line = strings.ReplaceAll(line, ",", "%2C")
			}
			for entry := range strings.SplitSeq(line, ",") {
				extra = append(extra, name+":"+strings.TrimSpace(entry))
			}
		}
	}
	slices.Sort(extra)
	// A node refuses a malformed type when it is written.
	media, params, _ := mime.ParseMediaType(cmp.Or(v.ContentType, "application/octet-stream"))
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q %x",
		media, params["charset"], v.ContentEncoding, v.Meta, extra, sha256.Sum256(v.Body)))
}
