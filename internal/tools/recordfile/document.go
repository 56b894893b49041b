package recordfile

import (
	"errors"
	"slices"
)

// objectKind says what the JSON objects of an input are.
type objectKind int

const (
	recordObjects    objectKind = iota // each object has its value in a field, unless Options.Columns is set
	undecidedObjects                   // the first valid object decides
	documentObjects                    // each object is a value, as with Options.Columns
)

// valueFields are the fields that can hold the value of a record.
var valueFields = []string{"value", "value_base64", "siblings", "sketch"}

var errDocumentOrRecord = errors.New(`the object has a field for a record's value, such as "value", but the first object has none; ` +
	"use --columns to store all fields of every object, or --value FIELD to store one field and ignore the others")

// storesAllFields reports whether all fields of a valid JSON object form its value. An object without a field for a value
// can only be a document. The first object decides for the whole input, so that a bucket never gets a mixture of both kinds.
func (o *Options) storesAllFields(object []byte) (bool, error) {
	if o.objects == recordObjects {
		return o.Columns, nil
	}

	isDocument := !o.hasValueField(object)
	switch {
	case isDocument:
		o.objects = documentObjects
	case o.objects == undecidedObjects:
		o.objects = recordObjects
	default:
		return true, errDocumentOrRecord
	}
	return isDocument, nil
}

func (o *Options) hasValueField(object []byte) (found bool) {
	_ = eachField(object, func(name string, _ []byte) error { // the callback never fails
		isKey := matchesField(name, o.Key, "key")
		found = found || !isKey && slices.Contains(valueFields, foldCase(name))
		return nil
	})
	return found
}
