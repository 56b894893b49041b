package resolve

import (
	"cmp"
	"slices"
	"strings"
)

// unionArrays returns the sorted set of the elements of all arrays. ok is false unless all values
// are arrays.
func unionArrays(values []value) (set value, ok bool) {
	n := 0
	for i := range values {
		if values[i].kind != kindArray {
			return set, false
		}
		n += len(values[i].items)
	}
	set = value{kind: kindArray, items: make([]value, 0, n)}
	for i := range values {
		set.items = append(set.items, values[i].items...)
	}
	slices.SortFunc(set.items, func(a, b value) int {
		if c := compareValues(&a, &b); c != 0 {
			return c
		}
		return compareSpelling(&a, &b) // The shortest spelling sorts first, and is the one that is kept.
	})
	set.items = slices.CompactFunc(set.items, func(a, b value) bool { return compareValues(&a, &b) == 0 })
	return set, true
}

// maxNumberIndex returns the index of the greatest number, and the last such index if there is a
// tie. ok is false unless all values are numbers.
func maxNumberIndex(values []value) (index int, ok bool) {
	for i := range values {
		if values[i].kind != kindNumber {
			return 0, false
		}
		if values[i].number.compare(values[index].number) >= 0 {
			index = i
		}
	}
	return index, true
}

// mergeIfObjects returns mergeObjects(values). ok is false unless all values are objects.
func mergeIfObjects(values []value) (merged value, ok bool) {
	for i := range values {
		if values[i].kind != kindObject {
			return merged, false
		}
	}
	return mergeObjects(values), true
}

// A rankedField is a field of one of the objects in a merge. rank is the index of that object, and
// a higher rank wins.
type rankedField struct {
	*field
	rank int
}

// mergeObjects merges objects recursively, and later objects win conflicts. It merges all objects
// at once, because pairwise merging would copy a large object for each small one.
func mergeObjects(objects []value) value {
	n := 0
	for i := range objects {
		n += len(objects[i].fields)
	}
	ranked := make([]rankedField, 0, n)
	for rank := range objects {
		for i := range objects[rank].fields {
			ranked = append(ranked, rankedField{&objects[rank].fields[i], rank})
		}
	}
	slices.SortFunc(ranked, func(a, b rankedField) int {
		return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.rank, b.rank))
	})
	merged := value{kind: kindObject, fields: make([]field, 0, len(ranked))}
	for from, to := 0, 0; from < len(ranked); from = to {
		for to = from + 1; to < len(ranked) && ranked[to].name == ranked[from].name; to++ {
		}
		merged.fields = append(merged.fields, field{ranked[from].name, mergeField(ranked[from:to])})
	}
	return merged
}

// mergeField merges the values of one field, which are in ascending order of rank. The last value
// wins. If it is an object, it is merged with the objects that directly precede it.
func mergeField(ranked []rankedField) value {
	top := len(ranked) - 1
	from := top + 1
	for from > 0 && ranked[from-1].value.kind == kindObject {
		from--
	}
	if from >= top {
		return ranked[top].value
	}
	objects := make([]value, 0, len(ranked)-from)
	for _, l := range ranked[from:] {
		objects = append(objects, l.value)
	}
	return mergeObjects(objects)
}
