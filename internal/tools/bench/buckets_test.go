package bench

import "testing"

func TestOnlyLargeValuesRaiseTheLimitOfTheBuckets(t *testing.T) {
	for value, want := range map[string]any{"1048576": nil, "1048577": 1048577.0, "1-8000000": 8e6} {
		cfg := Config{Value: value, Matrix: MatrixConsistency}.WithDefaults()
		p, err := cfg.parsePlan()
		if err != nil {
			t.Fatal(err)
		}
		groups, err := cfg.planGroups(p, "b", threeNodes)
		if err != nil || len(groups) == 0 {
			t.Fatalf("%d groups, %v", len(groups), err)
		}

		for _, g := range groups {
			if g.props[maxValueProperty] != want || g.forV1().props[maxValueProperty] != want {
				t.Errorf("--value %s: the bucket %s has the properties %v", value, g.bucket, g.props)
			}
		}
	}
}
