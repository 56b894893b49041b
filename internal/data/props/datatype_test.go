package props

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"testing"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// tryChange applies properties to a bucket, or to a type if bucket is "", and returns the rejected ones.
func tryChange(t *testing.T, table *Table, typ, bucket, properties string) map[string]string {
	t.Helper()
	body := []byte(`{"props":` + properties + `}`)
	c, err := ParseChange(typ, bucket, body)
	if bucket == "" {
		c, err = ParseTypeChange(typ, body)
	}
	if err == nil {
		_, err = table.Apply(c)
	}
	if invalid, ok := errors.AsType[*InvalidError](err); ok {
		return invalid.Messages
	}
	if err != nil {
		t.Fatal(err)
	}
	return nil
}

// mergeUnchecked stores properties as a node would that does not apply the rules for data types.
func mergeUnchecked(t *testing.T, table *Table, typ, bucket, properties string) {
	t.Helper()
	c := Change{key: newKey(typ, bucket)}
	if err := json.Unmarshal([]byte(properties), &c.values); err != nil {
		t.Fatal(err)
	}
	merge(t, table, encodeDocument([][]byte{encodeBucket(c.key, c.toState(stamp{vclock.Time(1) << 62, "other"}))}))
}

func newTypedTable(t *testing.T) *Table {
	table, _ := newTable(t, "a")
	for typ, properties := range map[string]string{"plain": `{}`, "set": `{"datatype":"set"}`, "hll": `{"datatype":"hll"}`} {
		if rejected := tryChange(t, table, typ, "", properties); rejected != nil {
			t.Fatal(rejected)
		}
	}
	return table
}

func TestDataTypeRules(t *testing.T) {
	type codes = map[string]string
	for _, c := range []struct {
		typ, bucket, properties string
		want                    codes
	}{
		{"new", "", `{"datatype":"gset","allow_mult":true,"last_write_wins":false,"resolve":"default"}`, nil},
		{"new", "", `{"datatype":"hll","hll_precision":16}`, nil},
		{"new", "", `{"datatype":"set","hll_precision":"free"}`, nil},
		{"new", "", `{"datatype":"register"}`, codes{"datatype": notDataType}},
		{"new", "", `{"datatype":"none"}`, codes{"datatype": notDataType}},
		{"new", "", `{"datatype":"set","allow_mult":false,"resolve":"lww"}`, codes{"allow_mult": notWithDataType, "resolve": notWithDataType}},
		{"new", "", `{"datatype":"hll","hll_precision":17}`, codes{"hll_precision": notPrecision}},
		{"plain", "", `{"datatype":"set"}`, codes{"datatype": notSettable}},
		{"plain", "b", `{"datatype":"set"}`, codes{"datatype": notSettable}},
		{"plain", "b", `{"hll_precision":99,"allow_mult":false}`, nil},
		{"default", "b", `{"datatype":"set"}`, codes{"datatype": notSettable}},
		{"set", "", `{"datatype":"set","r":1}`, nil},
		{"set", "b", `{"datatype":"set"}`, nil},
		{"set", "", `{"datatype":"map","r":1}`, codes{"datatype": notChangeable}},
		{"set", "b", `{"datatype":"map"}`, codes{"datatype": notChangeable}},
		{"set", "", `{"datatype":"default"}`, codes{"datatype": notDataType}},
		{"set", "", `{"datatype":null}`, codes{"datatype": notDataType}},
		{"set", "", `{"last_write_wins":1}`, codes{"last_write_wins": notWithDataType}},
		{"set", "b", `{"allow_mult":"false","require_context":true}`, codes{"allow_mult": notWithDataType, "require_context": notWithDataType}},
		{"hll", "", `{"hll_precision":14}`, nil},
		{"hll", "b", `{"hll_precision":4}`, nil},
		{"hll", "", `{"hll_precision":15}`, codes{"hll_precision": notRaisable}},
		{"hll", "b", `{"hll_precision":15}`, codes{"hll_precision": notRaisable}},
		{"hll", "", `{"hll_precision":3}`, codes{"hll_precision": notPrecision}},
		{"hll", "b", `{"hll_precision":"12"}`, codes{"hll_precision": notPrecision}},
	} {
		table := newTypedTable(t)
		before := table.Set()
		got := tryChange(t, table, c.typ, c.bucket, c.properties)
		if !maps.Equal(got, c.want) || got != nil && table.Set() != before {
			t.Errorf("%s/%s %s: rejected %v, want %v; changed: %v", c.typ, c.bucket, c.properties, got, c.want, table.Set() != before)
		}
	}
}

func TestDataTypeOverridesStoredProperties(t *testing.T) {
	const hostile = `{"allow_mult":false,"last_write_wins":true,"resolve":"max","require_context":true,"hll_precision":40`
	table := newTypedTable(t)
	mergeUnchecked(t, table, "hll", "", hostile+`}`)
	mergeUnchecked(t, table, "hll", "own", hostile+`,"datatype":"map"}`)
	mergeUnchecked(t, table, "plain", "own", `{"datatype":"map","hll_precision":5}`)
	restored, _ := newTable(t, "b")
	changes, _, err := restored.Set().Lacking(table.Set().Encode(), "", "", false)
	for _, c := range changes {
		_, applyErr := restored.Apply(c)
		err = errors.Join(err, applyErr)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Set{table.Set(), restored.Set()} {
		for _, bucket := range []string{"", "own", "inherits"} {
			p, shown := s.Bucket("hll", bucket), s.JSON("hll", bucket)
			if p.DataType != crdt.HLL || p.HLLPrecision != 14 || p.Lossy() || p.Resolve != ResolveSiblings || p.RequireContext {
				t.Errorf("bucket %q has %+v", bucket, p)
			}
			for name, want := range map[string]string{"datatype": `"hll"`, "hll_precision": "14", "allow_mult": "true", "resolve": `"siblings"`} {
				if string(shown[name]) != want {
					t.Errorf("bucket %q shows %s as %s", bucket, name, shown[name])
				}
			}
		}
		p, shown := s.Bucket("plain", "own"), s.JSON("plain", "own")
		if p.DataType != crdt.None || p.HLLPrecision != 0 || shown["datatype"] != nil || string(shown["hll_precision"]) != "5" {
			t.Errorf("a plain bucket has %+v and shows %s", p, shown)
		}
	}
}

func TestPrecisionNeverRises(t *testing.T) {
	table := newTypedTable(t)
	want := func(step string, ofType, ofBucket int) {
		t.Helper()
		s := table.Set()
		if a, b := s.Bucket("hll", ""), s.Bucket("hll", "b"); a.HLLPrecision != ofType || b.HLLPrecision != ofBucket || b.DataType != crdt.HLL {
			t.Errorf("after %s, the type has %+v and the bucket has %+v", step, a, b)
		}
	}
	tryChange(t, table, "hll", "b", `{"hll_precision":10,"r":1}`)
	want("lowering the bucket", 14, 10)
	delta, err := table.Apply(ResetChange("hll", "b"))
	if _, decodeErr := decodeDocument(delta); err != nil || decodeErr != nil || table.Set().Bucket("hll", "b").R != Majority {
		t.Errorf("reset: %v, %v, %s", err, decodeErr, delta)
	}
	want("a reset", 14, 10)
	if _, err := table.Apply(ResetChange("hll", "")); err == nil {
		t.Error("a type with a data type was reset")
	}

	other, _ := newTable(t, "b")
	merge(t, other, table.Set().Encode())
	tryChange(t, table, "hll", "", `{"hll_precision":8}`)
	want("lowering the type", 8, 8)
	tryChange(t, other, "hll", "", `{"hll_precision":14}`)
	merge(t, table, other.Set().Encode())
	want("a later repetition on another node", 8, 8)
}

func TestEveryDeltaOfATypeNamesItsDataType(t *testing.T) {
	missedCreation, _ := newTable(t, "b")
	merge(t, missedCreation, applyType(t, newTypedTable(t), "set", `{"props":{"r":1}}`))
	if got := missedCreation.Set().Bucket("set", "b").DataType; got != crdt.Set {
		t.Errorf("the type has the data type %v", got)
	}
}

func TestCreationBodyCreatesTheSameType(t *testing.T) {
	c, err := ParseTypeChange("t", []byte(`{"props":{"datatype":"map","ttl":"1h","dw":"quorum","dw_follows_w":true,"free":[null]}}`))
	if err != nil {
		t.Fatal(err)
	}
	direct, _ := newTable(t, "a")
	forwarded, _ := newTable(t, "a")
	if _, err := direct.Apply(c); err != nil {
		t.Fatal(err)
	}
	applyType(t, forwarded, "t", string(c.CreationBody()))
	a, b := direct.Set(), forwarded.Set()
	if a.Bucket("t", "") != b.Bucket("t", "") || !bytes.Equal(mustMarshal(a.TypeJSON("t")), mustMarshal(b.TypeJSON("t"))) {
		t.Errorf("%s creates another type", c.CreationBody())
	}
}

func TestRestoreRejectsAnotherDataType(t *testing.T) {
	for _, c := range []struct{ typ, saved, onlyBucket, want string }{
		{"set", `{"datatype":"set"}`, "", ""},
		{"set", `{"datatype":"map"}`, "", "has the data type set in this cluster, but the data type map in the backup"},
		{"set", `{}`, "", "has the data type set in this cluster, but no data type in the backup"},
		{"plain", `{"datatype":"map"}`, "", "has no data type in this cluster, but the data type map in the backup"},
		{"plain", `{"datatype":"map"}`, "unrelated", ""},
	} {
		saved, _ := newTable(t, "b")
		tryChange(t, saved, c.typ, "", c.saved)
		_, _, err := newTypedTable(t).Set().Lacking(saved.Set().Encode(), "", c.onlyBucket, false)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
