package recordfile

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"time"
)

// appendMongoValue is the convertFunc for MongoDB's Extended JSON, in relaxed or canonical mode. A value that plain JSON
// cannot express, such as NaN or a regular expression, keeps its notation.
func appendMongoValue(to, raw []byte) ([]byte, error) {
	if raw[0] != '{' && raw[0] != '[' {
		return append(to, raw...), nil
	}
	var plain string
	var ok bool
	switch name, value := onlyField(raw); name {
	case "$oid":
		plain, ok = string(value), value[0] == '"'
	case "$numberInt", "$numberLong", "$numberDouble", "$numberDecimal":
		plain, ok = jsonNumber(scalarText(value))
	case "$date":
		plain, ok = convertMongoDate(value)
	case "$binary":
		plain, ok = convertMongoUUID(value)
	default:
		return appendChildren(to, raw, appendMongoValue)
	}
	if !ok {
		return appendCompact(to, raw), nil
	}
	return append(to, plain...), nil
}

// convertMongoDate returns the content of $date as a JSON string. All such strings are in UTC and have the same length, so
// that an index sorts them by time.
func convertMongoDate(raw []byte) (plain string, ok bool) {
	if name, value := onlyField(raw); name == "$numberLong" {
		raw = value
	}
	t, err := time.Parse(time.RFC3339, scalarText(raw))
	if err != nil {
		t, err = time.Parse("2006-01-02T15:04:05Z0700", scalarText(raw))
	}
	if err != nil {
		milliseconds, err := strconv.ParseInt(scalarText(raw), 10, 64)
		if err != nil {
			return "", false
		}
		t = time.UnixMilli(milliseconds)
	}
	t = t.UTC()
	return t.Format(`"2006-01-02T15:04:05.000Z"`), t.Year() >= 0 && t.Year() <= 9999 && t.Equal(t.Truncate(time.Millisecond))
}

// convertMongoUUID returns the content of $binary as a JSON string, if that content is a UUID.
func convertMongoUUID(raw []byte) (plain string, ok bool) {
	const uuidSubtype, uuidBytes = "04", 16
	if scalarText(findChild(raw, "subType")) != uuidSubtype {
		return "", false
	}
	b, err := base64.StdEncoding.DecodeString(scalarText(findChild(raw, "base64")))
	if err != nil || len(b) != uuidBytes {
		return "", false
	}
	return fmt.Sprintf(`"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:]), true
}
