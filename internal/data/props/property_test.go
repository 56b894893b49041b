package props

import (
	"testing"
	"time"
)

// A row without a field is enough to validate, show, inherit, reset and read a property.
func TestOneRowDefinesAProperty(t *testing.T) {
	retention := define("test_retention", duration, "60", onlyWhileEmpty, nil)
	color := define("test_color", oneOf("not_a_color", "red", "blue"), `"red"`, 0, nil)
	t.Cleanup(func() { delete(schema, "test_retention"); delete(schema, "test_color") })
	table, _ := newTable(t, "n1")
	applyChange := func(c Change, err error) (needsEmpty string) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		needsEmpty, _ = c.NeedsEmptyBucket(table.Set())
		if _, err := table.Apply(c); err != nil {
			t.Fatal(err)
		}
		return needsEmpty
	}
	if _, err := ParseChange("", "b", []byte(`{"props":{"test_color":"green"}}`)); err == nil {
		t.Error("an invalid value was accepted")
	}
	if got := string(table.Set().JSON("", "b")["test_retention"]); got != "60" {
		t.Errorf("the default is shown as %s", got)
	}
	defaults := table.Set().Bucket("t", "b")
	if retention.Get(defaults) != time.Minute || color.Get(defaults) != "red" {
		t.Errorf("the defaults are %v and %v", retention.Get(defaults), color.Get(defaults))
	}

	applyChange(ParseTypeChange("t", []byte(`{"props":{"test_retention":"1h"}}`)))
	for _, step := range []struct {
		props      string
		retention  time.Duration
		color      string
		needsEmpty string
	}{
		{`{"test_color":"blue"}`, time.Hour, "blue", ""},
		{`{"test_retention":3600}`, time.Hour, "blue", ""},
		{`{"test_retention":"2h"}`, 2 * time.Hour, "blue", "test_retention"},
		{`{"test_retention":"default"}`, time.Hour, "blue", "test_retention"},
		{`{"test_retention":60,"test_color":"default"}`, time.Minute, "red", "test_retention"},
	} {
		needsEmpty := applyChange(ParseChange("t", "b", []byte(`{"props":`+step.props+`}`)))
		p := table.Set().Bucket("t", "b")
		if retention.Get(p) != step.retention || color.Get(p) != step.color || needsEmpty != step.needsEmpty {
			t.Errorf("%s: got %v, %v, %q", step.props, retention.Get(p), color.Get(p), needsEmpty)
		}
		if n := testing.AllocsPerRun(10, func() { retention.Get(p) }); n != 0 {
			t.Errorf("%s: Get allocates %v times", step.props, n)
		}
	}
	if p := table.Set().Bucket("t", "b"); p != defaults {
		t.Errorf("equal values compare as different: %+v and %+v", p, defaults)
	}

	var a, b Properties
	retention.set(&a, time.Hour)
	color.set(&a, "blue")
	color.set(&b, "blue")
	retention.set(&b, time.Hour)
	if !map[Properties]bool{a: true}[b] {
		t.Errorf("the order of assignments matters: %+v and %+v", a, b)
	}
}
