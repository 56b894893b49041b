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

// prepareBucket creates the bucket type if necessary, and copies Riak's sibling properties if the
// bucket is empty. It reports the remaining differences in ImportProgress.Notes, and sets
// ImportProgress.Refused if the bucket's values cannot be copied because of their data type.
func (m *Importer) prepareBucket(ctx context.Context, bucket client.Bucket) error {
	riakProps, err := m.riakProperties(ctx, bucket)
	if err != nil {
		return err
	}
	name, _ := riakProps["datatype"].(string)
	switch m.dataType = client.DataType(name); m.dataType {
	case "", client.TypeCounter, client.TypeSet, client.TypeGSet, client.TypeMap, client.TypeHLL:
	default:
		m.refuseBucket("the bucket holds the Riak data type %.40q, which Cartwheel does not support", name)
		return nil
	}
	if err := m.ensureBucketType(ctx); err != nil {
		return err
	}
	localProps, err := m.Client.Properties(ctx, bucket)
	if err != nil {
		return err
	}
	if local, _ := localProps["datatype"].(string); local != name {
		m.refuseBucket("the bucket type has %s in Riak but %s in Cartwheel, and a data type cannot be changed",
			describeDataType(name), describeDataType(local))
		return nil
	}
	if m.dataType == client.TypeHLL {
		return m.refuseSketches(ctx, bucket)
	}
	var notes []string
	if rule := m.siblingPropsToCopy(riakProps, localProps); len(rule) > 0 && localProps["consistent"] != true {
		// Change the properties only for an empty bucket, because they could hide existing
		// siblings.
		page, err := m.Client.KeysPage(ctx, bucket, client.ListOptions{Limit: 1, Scope: client.ScopeCluster})
		if err == nil && len(page.Names) == 0 {
			err = m.Client.SetProperties(ctx, bucket, rule)
			maps.Copy(localProps, rule)
			for _, name := range slices.Sorted(maps.Keys(rule)) {
				notes = append(notes, fmt.Sprintf("set %s to %v to match Riak", name, rule[name]))
			}
		}
		if err != nil {
			return err
		}
	}
	m.updateProgress(func(p *ImportProgress) { p.Notes = append(notes, describeDifferences(riakProps, localProps)...) })
	return nil
}

func (m *Importer) refuseBucket(format string, args ...any) {
	m.updateProgress(func(p *ImportProgress) { p.Refused = fmt.Errorf(format, args...) })
}

// riakProperties reads the properties of a bucket from Riak. Its error is a riakError that suggests
// the likely cause.
func (m *Importer) riakProperties(ctx context.Context, bucket client.Bucket) (map[string]any, error) {
	props, err := m.From.objects.Properties(ctx, bucket)
	e, responded := errors.AsType[*client.StatusError](err)
	switch {
	case responded && e.Status == http.StatusNotFound && isCustomType(bucket.Type):
		err = fmt.Errorf("%s has no bucket type %q", e.Endpoint, bucket.Type)
	case err != nil:
		err = fmt.Errorf("%w; is this the HTTP port of a Riak node?", err)
	default:
		return props, nil
	}
	return nil, riakError{err}
}

// ensureBucketType creates the bucket type with Riak's data type, consistency or sibling properties,
// unless the type exists.
func (m *Importer) ensureBucketType(ctx context.Context) error {
	if !isCustomType(m.Type) {
		return nil
	}
	types, err := m.Client.Types(ctx)
	if err != nil || slices.Contains(types, m.Type) {
		return err
	}
	riakProps, err := m.From.objects.TypeProperties(ctx, m.Type)
	if err != nil {
		return riakError{err}
	}
	props := m.siblingPropsToCopy(riakProps, nil)
	if riakProps["consistent"] == true && m.dataType == "" { // Neither of these properties can be set later.
		props = map[string]any{"consistent": true}
		if n := riakProps["n_val"]; n != nil && !m.KeepProps {
			props["n_val"] = n
		}
	}
	if m.dataType != "" { // The values need the data type, so KeepProps does not apply to it.
		props["datatype"] = m.dataType
	}
	if precision := riakProps["hll_precision"]; precision != nil && m.dataType == client.TypeHLL && !m.KeepProps {
		props["hll_precision"] = precision
	}
	return m.Client.SetTypeProperties(ctx, m.Type, props)
}

// siblingPropsToCopy returns Riak's values of allow_mult and last_write_wins where they differ from
// localProps, or nothing if KeepProps is set or the bucket has a data type. Without them, an
// application that never saw siblings in Riak would fail on siblings in Cartwheel.
func (m *Importer) siblingPropsToCopy(riakProps, localProps map[string]any) map[string]any {
	rule := map[string]any{}
	for _, name := range []string{"allow_mult", "last_write_wins"} {
		if value, ok := riakProps[name].(bool); ok && localProps[name] != value && !m.KeepProps && m.dataType == "" {
			rule[name] = value
		}
	}
	return rule
}

// describeDifferences returns a message for each property whose difference an application could
// notice after the migration.
func describeDifferences(riakProps, localProps map[string]any) (notes []string) {
	names := []string{"allow_mult", "last_write_wins", "n_val", "r", "pr", "w", "pw", "dw", "rw", "node_confirms", "notfound_ok", "basic_quorum"}
	switch inRiak, local := riakProps["consistent"] == true, localProps["consistent"] == true; {
	case inRiak && local:
		names = []string{"n_val"} // The other properties have no effect on either side.
	case inRiak:
		notes = append(notes, "the bucket type is consistent in Riak but not in Cartwheel, so its conditional writes are not atomic; "+
			"an existing type cannot become consistent")
	case local:
		notes = append(notes, "the bucket type is consistent in Cartwheel but not in Riak, so it keeps no siblings")
	}
	for _, name := range names {
		if riakProps[name] != nil && fmt.Sprint(riakProps[name]) != fmt.Sprint(localProps[name]) {
			notes = append(notes, fmt.Sprintf("%s is %v in Riak but %v in Cartwheel", name, riakProps[name], localProps[name]))
		}
	}
	for _, name := range []string{"precommit", "postcommit", "write_once", "search_index"} {
		if value := fmt.Sprint(riakProps[name]); riakProps[name] != nil && value != "[]" && value != "false" {
			notes = append(notes, name+" is set in Riak, but Cartwheel does not support it")
		}
	}
	return notes
}
