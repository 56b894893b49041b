package formattest

import (
	"slices"
	"testing"
	"time"
)

type header struct {
	Time time.Time `json:"time"`
}

type item struct {
	Untagged int
	Unnamed  int   `json:",omitempty"`
	Empty    []int `json:"empty"`
	Skipped  int   `json:"-"`
}

type message struct {
	header
	Items map[string]*item `json:"items"`
}

func TestFindUnpinnedFields(t *testing.T) {
	got := findUnpinnedFields([]Case{
		{Value: message{header: header{time.Unix(1, 0)}}},
		{Value: message{Items: map[string]*item{"a": {Untagged: 1, Unnamed: 2, Empty: []int{}}, "b": nil}}},
	})
	want := []string{
		"formattest.item.Empty is not populated in any case",
		"formattest.item.Unnamed has no name in its JSON tag",
		"formattest.item.Untagged has no name in its JSON tag",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRoundTrip(t *testing.T) {
	for _, test := range []struct {
		Case
		ok bool
	}{
		{Case{"white space", item{Untagged: 1}, `{"Untagged": 1, "empty": null}`}, true},
		{Case{"other spelling", item{Untagged: 1}, `{"untagged":1,"empty":null}`}, false},
		{Case{"field that is not decoded", item{Skipped: 1}, `{"Untagged":0,"empty":null}`}, false},
	} {
		if err := test.roundTrip(); (err == nil) != test.ok {
			t.Errorf("%s: the error is %v", test.Name, err)
		}
	}
}
