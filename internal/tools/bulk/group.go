package bulk

import "slices"

// splitChunk divides items into chunks of at most batch items, in which all keys have the same coordinator. A node would
// otherwise forward most lines of a batch in a large cluster. The items of a key keep their order. splitChunk also returns
// the number of coordinators.
func splitChunk(items []*loadItem, batch int, coordinator func(key string) string) (chunks [][]*loadItem, coordinators int) {
	var groups [][]*loadItem
	indices := map[string]int{}
	for _, i := range items {
		name := coordinator(i.key)
		if _, ok := indices[name]; !ok {
			indices[name], groups = len(groups), append(groups, nil)
		}
		groups[indices[name]] = append(groups[indices[name]], i)
	}
	for _, group := range groups {
		chunks = slices.AppendSeq(chunks, slices.Chunk(group, batch))
	}
	return chunks, len(groups)
}

// coordinator returns the name of the member that should receive a key, or "" if the client is not ring-aware.
func (l *Loader) coordinator(key string) string {
	if l.Client == nil {
		return ""
	}
	return l.Client.Coordinator(l.Bucket.Key(key))
}
