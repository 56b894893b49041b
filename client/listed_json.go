package client

import (
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
)

// listDecoding leaves out the checks that no response of a node can fail.
var listDecoding = jsonv2.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// listedObject is one result of a list or a query with values.
type listedObject struct {
	Term string `json:"term"`
	batchResultLine
}

// objectList is the member "objects" of a list or a query. Decoding reuses the array of items.
type objectList struct {
	items []listedObject
	isSet bool
}

// UnmarshalJSONFrom records that the member exists, which an empty array cannot show.
func (l *objectList) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	l.isSet = true
	return jsonv2.UnmarshalDecode(dec, &l.items)
}
