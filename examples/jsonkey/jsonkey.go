// Package jsonkey stores JSON values in linearizable keys, for the examples checkout and transfer.
package jsonkey

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"cartwheel/client"
)

var (
	ErrUnchanged = errors.New("the value needs no change") // tells Update to skip its write
	ErrMissing   = errors.New("the key does not exist")
)

// Key returns a key of the built-in bucket type for linearizable keys.
func Key(bucket, name string) client.Key {
	return client.Key{Type: "consistent", Bucket: bucket, Key: name}
}

// Create stores value as JSON. It does nothing if the key already has a value.
func Create(ctx context.Context, c *client.Client, key client.Key, value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode %v: %w", key, err)
	}
	ifAbsent := client.PutOptions{Conditions: client.Conditions{IfAbsent: true}}
	_, err = c.Put(ctx, key, client.Value{Body: body, ContentType: "application/json"}, ifAbsent)
	if _, exists := errors.AsType[*client.ConditionError](err); err != nil && !exists {
		return fmt.Errorf("create %v: %w", key, err)
	}
	return nil
}

// Read returns the JSON value of a key.
func Read[T any](ctx context.Context, c *client.Client, key client.Key) (T, error) {
	var value T
	stored, err := c.GetValue(ctx, key, client.GetOptions{})
	if err != nil {
		return value, fmt.Errorf("read %v: %w", key, err)
	}
	if err := json.Unmarshal(stored.Body, &value); err != nil {
		return value, fmt.Errorf("decode %v: %w", key, err)
	}
	return value, nil
}

// Update reads the JSON value of a key, calls change, and writes the result if the key still has the version
// that was read. Otherwise it starts again. If the key has no value, the error matches ErrMissing.
func Update[T any](ctx context.Context, c *client.Client, key client.Key, change func(*T) error) error {
	_, err := c.Update(ctx, key, func(current client.Value, exists bool) (client.Value, error) {
		if !exists {
			return current, ErrMissing
		}
		body, err := changeJSON(current.Body, change)
		return client.Value{Body: body, ContentType: "application/json"}, err
	}, client.UpdateOptions{})
	if err != nil && !errors.Is(err, ErrUnchanged) {
		return fmt.Errorf("update %v: %w", key, err)
	}
	return nil
}

// changeJSON applies change to a JSON object, and preserves the fields that T does not have.
func changeJSON[T any](body []byte, change func(*T) error) ([]byte, error) {
	var value T
	var fields, known map[string]json.RawMessage
	if err := json.Unmarshal(body, &value); err != nil {
		return nil, err
	}
	if err := errors.Join(json.Unmarshal(body, &fields), addFields(&known, value)); err != nil {
		return nil, err
	}
	// Remove the known fields first, because the changed value omits a field that has become empty.
	for name := range known {
		maps.DeleteFunc(fields, func(field string, _ json.RawMessage) bool { return strings.EqualFold(field, name) })
	}
	if err := change(&value); err != nil {
		return nil, err
	}
	if err := addFields(&fields, value); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}

// addFields adds the JSON fields of value to a map.
func addFields(fields *map[string]json.RawMessage, value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, fields)
}
