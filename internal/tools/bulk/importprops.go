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

// quorumProps are the properties about replicas that both stores have.
var quorumProps = []string{"n_val", "r", "pr", "w", "pw", "dw", "rw", "node_confirms", "notfound_ok", "basic_quorum", "sloppy_quorum"}

// prepareBucket creates the bucket type if necessary, and copies Riak's properties if the
// bucket is empty. It reports the remaining differences in ImportResult.Notes, and sets
// ImportResult.Refused if the bucket's values cannot be copied because of their data type.
// In a dry run, it reports the same, but changes nothing.
func (b *bucketImport) prepareBucket(ctx context.Context) error {
	bucket := b.to.bucket
	riakProps, err := b.riakProperties(ctx, bucket)
	if err != nil {
		return err
	}
	if err := b.adoptDataType(riakProps); err != nil {
		b.refuseBucket("%w", err)
		return nil
	}

	localProps, err := b.ensureBucketType(ctx)
	typeExists := localProps == nil
	if err == nil && typeExists {
		localProps, err = b.Client.Properties(ctx, bucket)
	}
	if err != nil {
		return err
	}
	if local, _ := localProps["datatype"].(string); local != string(b.dataType) {
		b.refuseBucket("the bucket type has %s in Riak but %s in Cartwheel, and a data type cannot be changed",
			describeDataType(string(b.dataType)), describeDataType(local))
		return nil
	}
	if b.dataType == client.TypeHLL {
		return b.refuseSketches(ctx)
	}

	if err := b.copyProps(ctx, riakProps, localProps, typeExists); err != nil {
		return err
	}
	for _, difference := range describeDifferences(riakProps, localProps) {
		b.note("%s", difference)
	}
	b.limit = b.newValueLimit(ctx, localProps)
	return nil
}

// copyProps gives an empty bucket Riak's sibling properties, n_val and quorums, and updates localProps. In any other bucket,
// the properties could hide existing siblings, and n_val cannot change.
func (b *bucketImport) copyProps(ctx context.Context, riakProps, localProps map[string]any, typeExists bool) error {
	rule := b.siblingPropsToCopy(riakProps, localProps)
	quorums := b.quorumPropsToCopy(riakProps, localProps)
	if len(rule)+len(quorums) == 0 || localProps["consistent"] == true {
		return nil
	}
	if typeExists {
		if isEmpty, err := findsNoKey(ctx, &b.Runner, b.Client, b.to.bucket, 0); !isEmpty {
			return err
		}
	}

	rule, err := b.setWithQuorums(rule, quorums, func(props map[string]any) error {
		if len(props) == 0 {
			return nil
		}
		return b.Client.SetProperties(ctx, b.to.bucket, props)
	})
	if err != nil {
		return err
	}

	verb := "set"
	if b.DryRun {
		verb = "would set"
	}
	maps.Copy(localProps, rule)
	for _, name := range slices.Sorted(maps.Keys(rule)) {
		b.note("%s %s to %v to match Riak", verb, name, rule[name])
	}
	return nil
}

// setWithQuorums calls set with props and quorums together, except in a dry run, and returns what it has set. If the cluster
// cannot have these quorums, for example because its N counts per zone, it says so and sets only props.
func (m *Importer) setWithQuorums(props, quorums map[string]any, set func(map[string]any) error) (map[string]any, error) {
	all := maps.Clone(props)
	maps.Copy(all, quorums)
	if m.DryRun {
		return all, nil
	}

	err := set(all)
	status, hasResponded := errors.AsType[*client.StatusError](err)
	isRefused := hasResponded && (status.Status == http.StatusBadRequest || status.Status == http.StatusConflict)
	if !isRefused || len(quorums) == 0 {
		return all, err
	}

	if err := set(props); err != nil {
		return nil, err
	}
	m.note("Riak's n_val and quorums are not copied, because the cluster refuses them: %s", status.Message)
	return props, nil
}

// prepareEmptyType creates a bucket type that has no keys in Riak, and describes how its properties differ.
func (m *Importer) prepareEmptyType(ctx context.Context) (notes []string, err error) {
	riakProps, err := m.riakProperties(ctx, m.anyBucket())
	if err != nil {
		return nil, err
	}
	if err := m.adoptDataType(riakProps); err != nil {
		return []string{err.Error()}, nil
	}

	localProps, err := m.ensureBucketType(ctx)
	if err == nil && localProps == nil {
		localProps, err = m.Client.TypeProperties(ctx, m.Type)
	}
	if err != nil {
		return nil, err
	}
	return describeDifferences(riakProps, localProps), nil
}

// adoptDataType sets m.dataType, and fails if Cartwheel lacks that data type.
func (m *Importer) adoptDataType(riakProps map[string]any) error {
	name, _ := riakProps["datatype"].(string)
	switch m.dataType = client.DataType(name); m.dataType {
	case "", client.TypeCounter, client.TypeSet, client.TypeGSet, client.TypeMap, client.TypeHLL:
		return nil
	}
	return fmt.Errorf("the bucket holds the Riak data type %.40q, which Cartwheel does not support", name)
}

func (m *Importer) refuseBucket(format string, args ...any) {
	m.updateResult(func(p *ImportResult) { p.Refused = fmt.Errorf(format, args...) })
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

// builtInTypes names the bucket types that cannot be created for plain values.
var builtInTypes = []string{"counters", "sets", "gsets", "maps", "hlls", "consistent"}

// ensureBucketType creates the bucket type with Riak's data type, consistency, sibling properties and quorums,
// unless the type exists. A dry run instead returns the properties that the missing type would get.
func (m *Importer) ensureBucketType(ctx context.Context) (planned map[string]any, err error) {
	if !isCustomType(m.Type) {
		return nil, nil
	}
	types, err := m.Client.Types(ctx)
	if err != nil || slices.Contains(types, m.Type) {
		return nil, err
	}
	riakProps, err := m.From.objects.TypeProperties(ctx, m.Type)
	if err != nil {
		return nil, riakError{err}
	}
	props := m.siblingPropsToCopy(riakProps, nil)
	if riakProps["consistent"] == true && m.dataType == "" { // Neither of these properties can be set later.
		props = map[string]any{"consistent": true}
		if n := riakProps["n_val"]; n != nil && !m.KeepProps {
			props["n_val"] = n
		}
	}
	if m.dataType != "" { // The values need the data type, so KeepProps does not apply to it.
		props["datatype"] = string(m.dataType)
	}
	if precision := riakProps["hll_precision"]; precision != nil && m.dataType == client.TypeHLL && !m.KeepProps {
		props["hll_precision"] = precision
	}
	if isPlain := m.dataType == "" && props["consistent"] == nil; isPlain && slices.Contains(builtInTypes, m.Type) {
		return nil, fmt.Errorf("the bucket type %s holds plain values in Riak, but its name belongs to a built-in type in Cartwheel; "+
			"copy its buckets to a type with another name in Riak, and import that type", m.Type)
	}

	if planned, err = m.Client.TypeProperties(ctx, "default"); err != nil {
		return nil, err
	}
	var quorums map[string]any
	if props["consistent"] != true {
		quorums = m.quorumPropsToCopy(riakProps, planned)
	}
	props, err = m.setWithQuorums(props, quorums, func(props map[string]any) error { return m.Client.SetTypeProperties(ctx, m.Type, props) })
	if err != nil || !m.DryRun {
		return nil, err
	}

	if m.dataType != "" {
		planned["allow_mult"] = true
	}
	maps.Copy(planned, props)
	if props["dw"] != nil {
		delete(planned, "dw_follows_w")
	}
	m.missingType = props
	return planned, nil
}

// MissingType returns nil, unless a dry run has found that Cartwheel lacks the bucket type. It then
// returns the properties that the import would give the type.
func (m *Importer) MissingType() map[string]any { return m.missingType }

// differingProps returns those names for which Riak has a value that differs from the local one.
func differingProps(names []string, riakProps, localProps map[string]any) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return riakProps[name] == nil || fmt.Sprint(riakProps[name]) == fmt.Sprint(localProps[name])
	})
}

// quorumPropsToCopy returns Riak's n_val and quorums where they differ from localProps, or nothing if KeepProps is set.
func (m *Importer) quorumPropsToCopy(riakProps, localProps map[string]any) map[string]any {
	if m.KeepProps {
		return nil
	}

	quorums := map[string]any{}
	for _, name := range differingProps(quorumProps, riakProps, localProps) {
		quorums[name] = riakProps[name]
	}
	// A node reports an unset dw as "quorum", but lowers it with a request's w, which Riak does not.
	if dw := riakProps["dw"]; dw != nil && localProps["dw_follows_w"] == true {
		quorums["dw"] = dw
	}
	return quorums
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
	shared := append([]string{"allow_mult", "last_write_wins"}, quorumProps...)
	names := shared
	switch inRiak, local := riakProps["consistent"] == true, localProps["consistent"] == true; {
	case inRiak && local:
		names = []string{"n_val"} // The other properties have no effect on either side.
	case inRiak:
		notes = append(notes, "the bucket type is consistent in Riak but not in Cartwheel, so its conditional writes are not atomic; "+
			"an existing type cannot become consistent")
	case local:
		notes = append(notes, "the bucket type is consistent in Cartwheel but not in Riak, so it keeps no siblings")
	}
	for _, name := range differingProps(names, riakProps, localProps) {
		notes = append(notes, fmt.Sprintf("%s is %v in Riak but %v in Cartwheel", name, riakProps[name], localProps[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(riakProps)) {
		value := fmt.Sprint(riakProps[name])
		switch {
		case slices.Contains(shared, name), riakProps[name] == nil, isUnremarkable(name, value):
		case slices.Contains([]string{"precommit", "postcommit", "write_once", "search_index", "backend"}, name):
			notes = append(notes, name+" is set in Riak, but Cartwheel does not support it")
		case value != fmt.Sprint(localProps[name]):
			notes = append(notes, fmt.Sprintf("%.80s is %.200s in Riak, and is not copied", name, value))
		}
	}
	return notes
}

// isUnremarkable reports whether a property of Riak has its default value, is only bookkeeping, or is reported in another way.
func isUnremarkable(name, value string) bool {
	switch name {
	case "name", "active", "claimant", "dvv_enabled", "consistent", "hll_precision":
		return true
	}
	standard, known := map[string]string{
		"precommit": "[]", "postcommit": "[]", "write_once": "false", "search": "false", "sync_on_write": "backend",
		"big_vclock": "50", "small_vclock": "50", "old_vclock": "86400", "young_vclock": "20",
		"chash_keyfun": "map[fun:chash_std_keyfun mod:riak_core_util]",
		"linkfun":      "map[fun:mapreduce_linkfun mod:riak_kv_wm_link_walker]",
	}[name]
	return known && value == standard
}
