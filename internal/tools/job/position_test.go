package job

import (
	"errors"
	"math"
	"reflect"
	"testing"
)

func TestPositionText(t *testing.T) {
	for _, p := range []Position{
		{Cluster: "c"},
		{Cluster: "0b8f6c1e-52d7-4c1b-9a55-7d1f0e3a9c44", Input: math.MaxUint64, Done: 1000, State: []uint64{0, 77}},
	} {
		text := p.String()
		if got, err := ParsePosition(" " + text + "\n"); err != nil || !reflect.DeepEqual(got, p) {
			t.Errorf("%s became %+v, %v", text, got, err)
		}

		for i := range text {
			for _, damaged := range []string{text[:i], text[:i] + text[i+1:], text[:i] + "1" + text[i:]} {
				if _, err := ParsePosition(damaged); !errors.Is(err, ErrNotPosition) {
					t.Errorf("%q: got %v", damaged, err)
				}
			}
		}
	}
}

func TestPositionCheck(t *testing.T) {
	p := Position{Cluster: "a", Input: HashInput("ab", "c")}
	for _, c := range []struct {
		cluster string
		input   []string
		want    error
	}{
		{"a", []string{"ab", "c"}, nil},
		{"b", []string{"ab", "c"}, ErrOtherCluster},
		{"a", []string{"a", "bc"}, ErrOtherInput},
		{"a", []string{"ab", "c", ""}, ErrOtherInput},
	} {
		if err := p.Check(c.cluster, HashInput(c.input...)); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
