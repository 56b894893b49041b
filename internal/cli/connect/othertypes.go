package connect

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cli/output"
)

// These constants limit the search of other bucket types, which sends one request for each type.
const (
	maxSearchedTypes  = 16
	typeSearchTimeout = time.Second
)

// NoteOtherTypes prints a note if the bucket type own lacks something that other types have. fact starts the note, as in
// "the key exists". The note is optional, so has returns false after any error, and a failed search prints nothing.
func (r *Remote) NoteOtherTypes(ctx context.Context, own, fact string, has func(ctx context.Context, c *client.Client, typ string) bool) {
	ctx, cancel := context.WithTimeout(ctx, typeSearchTimeout)
	defer cancel()
	// This client prints no warnings, and leaves the user's session unchanged.
	quiet := Remote{Endpoints: r.Endpoints, credentials: r.credentials, warn: func(string) {}}
	var found []string
	_ = quiet.WithClient(func(c *client.Client) (err error) {
		if own = cmp.Or(own, "default"); has(ctx, c, own) {
			return nil
		}
		found, err = c.Types(ctx) // A node lists only the types that the token may see.
		var probes sync.WaitGroup
		found = found[:min(len(found), maxSearchedTypes)]
		for i, typ := range found {
			probes.Go(func() {
				if typ == own || !has(ctx, c, typ) {
					found[i] = ""
				}
			})
		}
		probes.Wait()
		return err
	})
	if found = slices.DeleteFunc(found, func(typ string) bool { return typ == "" }); len(found) > 0 {
		for i, typ := range found {
			found[i] = output.ShellQuote(typ)
		}
		// If warn had to escape the fact, it would also double the backslashes of the quoted types.
		r.warn(output.Printable(fact) + " in another bucket type; use --type " + strings.Join(found, " or --type "))
	}
}

// NoteIfBucketIsElsewhere prints a note if a bucket has no keys, but a bucket of that name in another type has.
func (r *Remote) NoteIfBucketIsElsewhere(ctx context.Context, bucket client.Bucket) {
	r.NoteOtherTypes(ctx, bucket.Type, "the keys of the bucket "+bucket.Name+" are", func(ctx context.Context, c *client.Client, typ string) bool {
		page, err := c.KeysPage(ctx, client.Bucket{Type: typ, Name: bucket.Name}, client.ListOptions{Limit: 1, Partial: true})
		return err == nil && len(page.Names) > 0
	})
}
