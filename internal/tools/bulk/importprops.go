package bulk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"cartwheel/client"
)

// prepare makes the bucket's type, gives an empty bucket Riak's rule for siblings, and notes which properties differ.
func (m *Importer) prepare(ctx context.Context, bucket client.Bucket) error {
	theirs, err := m.riakProperties(ctx, bucket)
	if err != nil {
		return err
	}
	if kind := theirs["datatype"]; kind != nil {
		m.update(func(p *Imported) {
			p.Refused = fmt.Errorf("the bucket holds the Riak data type %v, which Cartwheel does not support", kind)
		})
		return nil
	}
	if err := m.makeType(ctx); err != nil {
		return err
	}
	ours, err := m.Client.Properties(ctx, bucket)
	if err != nil {
		return err
	}
	var notes []string
	if rule := m.siblingRule(theirs, ours); len(rule) > 0 {
		// Under data that is here, another rule could hide values.
		page, err := m.Client.KeysPage(ctx, bucket, client.ListOptions{Limit: 1})
		if err == nil && len(page.Names) == 0 {
			err = m.Client.SetProperties(ctx, bucket, rule)
			maps.Copy(ours, rule)
			for _, name := range slices.Sorted(maps.Keys(rule)) {
				notes = append(notes, fmt.Sprintf("set %s to %v to match Riak", name, rule[name]))
			}
		}
		if err != nil {
			return err
		}
	}
	m.update(func(p *Imported) { p.Notes = append(notes, differences(theirs, ours)...) })
	return nil
}

func (m *Importer) riakProperties(ctx context.Context, bucket client.Bucket) (map[string]any, error) {
	props, err := m.From.objects.Properties(ctx, bucket)
	e, answered := errors.AsType[*client.StatusError](err)
	switch {
	case answered && e.Status == http.StatusNotFound && typed(bucket.Type):
		err = fmt.Errorf("%s has no bucket type %q", e.Endpoint, bucket.Type)
	case err != nil:
		err = fmt.Errorf("%w; is this the HTTP port of a Riak node?", err)
	default:
		return props, nil
	}
	return nil, riakError{err}
}

// makeType makes the type unless the cluster has it.
func (m *Importer) makeType(ctx context.Context) error {
	if !typed(m.Type) {
		return nil
	}
	types, err := m.Client.Types(ctx)
	if err != nil || slices.Contains(types, m.Type) {
		return err
	}
	theirs, err := m.From.objects.TypeProperties(ctx, m.Type)
	if err != nil {
		return riakError{err}
	}
	return m.Client.SetTypeProperties(ctx, m.Type, m.siblingRule(theirs, nil))
}

// siblingRule returns the properties to copy. A program that never met siblings in Riak would fail on them here.
func (m *Importer) siblingRule(theirs, ours map[string]any) map[string]any {
	rule := map[string]any{}
	for _, name := range []string{"allow_mult", "last_write_wins"} {
		if value, ok := theirs[name].(bool); ok && ours[name] != value && !m.KeepProps {
			rule[name] = value
		}
	}
	return rule
}

// differences names the properties in which a program could notice the move.
func differences(theirs, ours map[string]any) (notes []string) {
	for _, name := range []string{"allow_mult", "last_write_wins", "n_val", "r", "pr", "w", "pw", "dw", "rw", "node_confirms",
		"notfound_ok", "basic_quorum"} {
		if theirs[name] != nil && fmt.Sprint(theirs[name]) != fmt.Sprint(ours[name]) {
			notes = append(notes, fmt.Sprintf("%s is %v in Riak but %v in Cartwheel", name, theirs[name], ours[name]))
		}
	}
	for _, name := range []string{"precommit", "postcommit", "consistent", "write_once", "search_index"} {
		if value := fmt.Sprint(theirs[name]); theirs[name] != nil && value != "[]" && value != "false" {
			notes = append(notes, name+" is set in Riak, but Cartwheel does not support it")
		}
	}
	return notes
}
