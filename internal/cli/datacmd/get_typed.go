package datacmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// holdsTypedState reports whether obj has values, and all of them have the content type of a data type.
func holdsTypedState(obj *client.Object) (found bool) {
	for _, v := range obj.Values {
		if v.Deleted {
			continue
		}
		if found = crdt.TypeOfContent(v.ContentType) != crdt.None; !found {
			break
		}
	}
	return found
}

// readTyped reads the value of a key whose plain read has returned obj. It returns nil if the key is a plain value after
// all, which can have any content type.
func readTyped(ctx context.Context, c *client.Client, key client.Key, q client.Quorum, obj *client.Object) (*client.TypedValue, error) {
	if !holdsTypedState(obj) {
		return nil, nil
	}
	return readAsTyped(ctx, c, key, q, obj.Context)
}

// readKnownTyped is like readTyped for a key that has not been read, and does not download the stored state. It returns nil
// unless the key has a value, and its bucket type has a data type. A plain read then reports the details.
func readKnownTyped(ctx context.Context, c *client.Client, key client.Key, q client.Quorum, needsContext bool) (*client.TypedValue, error) {
	if slices.Contains([]string{"", "default", props.BuiltInConsistentType}, key.Type) {
		return nil, nil
	}

	head := new(client.Object)
	if _, isBuiltIn := props.BuiltInDataType(key.Type); needsContext || !isBuiltIn {
		var err error
		head, err = c.Head(ctx, key, client.GetOptions{Quorum: q})
		if errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrServerTimeout) {
			return nil, err // A second read would make the user wait twice.
		}
		if err != nil || !holdsTypedState(head) {
			return nil, nil
		}
	}

	value, err := readAsTyped(ctx, c, key, q, head.Context)
	if errors.Is(err, client.ErrNotFound) {
		return nil, nil
	}
	return value, err
}

// readAsTyped reads a key as a data type, and returns nil if the key has none. readContext is that of an earlier plain read.
func readAsTyped(ctx context.Context, c *client.Client, key client.Key, q client.Quorum, readContext string) (*client.TypedValue, error) {
	key.Type = cmp.Or(key.Type, "default")
	value, err := c.GetTyped(ctx, key, client.TypedGetOptions{Quorum: q})
	if rejected, ok := errors.AsType[*client.StatusError](err); ok && rejected.Status < 500 && !errors.Is(err, client.ErrRateLimited) {
		return nil, nil // the value or the bucket has no data type
	}
	if err != nil {
		return nil, err
	}
	value.Context = cmp.Or(value.Context, readContext) // the types without removals need a context only for a delete
	return value, nil
}

// decodeCounter replaces the stored state of a Riak 1.4 counter in obj with the counter's number, in the form that a counter
// of a bucket type has in hits and events. It leaves any other object unchanged. The node has already joined concurrent
// states, so a counter has only one value.
func decodeCounter(key client.Key, obj *client.Object) {
	if obj == nil || len(obj.Values) != 1 || cmp.Or(key.Type, "default") != "default" {
		return
	}
	v := &obj.Values[0]
	if v.ContentType != crdt.Counter.ContentType() {
		return
	}
	stored := vclock.Object{Siblings: []vclock.Sibling{{ContentType: v.ContentType, Value: v.Body}}}
	// A value that cannot be decoded is a plain value, which can have any content type.
	if counter, err := crdt.Read(crdt.Counter, stored, time.Now()); err == nil && counter.Exists() {
		v.ContentType, v.Body = "application/json", counter.AppendJSON(nil)
	}
}

// explainMissingType returns err, the error of a plain read, unless the key is in a built-in bucket type that no update has
// created yet. The plain read reports an unknown bucket type in that case, but the key is simply not found.
func explainMissingType(ctx context.Context, c *client.Client, key client.Key, q client.Quorum, err error) error {
	if rejected, ok := errors.AsType[*client.StatusError](err); ok && rejected.Status == http.StatusNotFound && key.Type != "" {
		if _, typedErr := c.GetTyped(ctx, key, client.TypedGetOptions{Quorum: q}); errors.Is(typedErr, client.ErrNotFound) {
			return typedErr
		}
	}
	return err
}

// typedJSON is the output of --json for a value of a data type.
type typedJSON struct {
	Type     string            `json:"type"` // the bucket type
	Bucket   string            `json:"bucket"`
	Key      string            `json:"key"`
	DataType client.DataType   `json:"datatype"`
	Value    json.RawMessage   `json:"value"`
	Context  string            `json:"context,omitempty"`
	Expires  time.Time         `json:"expires,omitzero"`
	Receipt  map[string]string `json:"receipt"`
}

// printTyped prints the value of a data type, if v has one, as a line of JSON or as a typedJSON. The escapes that
// stdout adds for a terminal do not change the meaning of the JSON.
func (g getOutput) printTyped(stdout, stderr io.Writer, key client.Key, v *client.TypedValue) (err error) {
	switch {
	case g.json:
		err = output.PrintJSON(stdout, typedJSON{
			Type: cmp.Or(key.Type, "default"), Bucket: key.Bucket, Key: key.Key,
			DataType: v.Type, Value: v.JSON, Context: v.Context, Expires: v.Expires, Receipt: receiptFields(v.Receipt),
		})
	case len(v.JSON) > 0:
		_, err = fmt.Fprintf(stdout, "%s\n", v.JSON)
	}
	if g.verbose {
		if v.Context != "" {
			output.Warn(stderr, "context: %s", v.Context)
		}
		output.Warn(stderr, "receipt: %s", v.Receipt)
	}
	return err
}
