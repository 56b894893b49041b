package recordfile

import "errors"

var (
	errNoAttribute = errors.New(`the record is not a DynamoDB item, whose attributes look like {"S":"text"} or {"N":"1.5"}; ` +
		`load the output of "aws dynamodb scan", or the files in the data directory of an export`)
	errIncremental = errors.New("the record is a change from an incremental export, which cannot be loaded; make a full export of the table")
)

// convertDynamoItem returns the plain JSON for an item of a scan, or for a line of an export to S3.
func convertDynamoItem(text []byte) ([]byte, error) {
	if name, item := onlyField(text); name == "Item" && isObject(item) {
		text = item
	}
	document, err := appendChildren(nil, text, appendDynamoValue)
	if err != nil && followPointer(text, "/Metadata/WriteTimestampMicros") != nil {
		return nil, errIncremental
	}
	return document, err
}

// appendDynamoValue is the convertFunc for an attribute value. Sets become arrays, and binary data stays in base64.
func appendDynamoValue(to, raw []byte) ([]byte, error) {
	tag, value := onlyField(raw)
	if tag == "" {
		return nil, errNoAttribute
	}
	switch tag + " " + jsonTypeName(value) {
	case "S string", "B string", "BOOL bool", "SS array", "BS array":
		return appendCompact(to, value), nil
	case "NULL bool":
		return append(to, "null"...), nil
	case "N string", "N number":
		return appendDynamoNumber(to, value)
	case "NS array":
		return appendChildren(to, value, appendDynamoNumber)
	case "M object", "L array":
		return appendChildren(to, value, appendDynamoValue)
	}
	return nil, errNoAttribute
}

func appendDynamoNumber(to, raw []byte) ([]byte, error) {
	number, ok := jsonNumber(scalarText(raw))
	if !ok {
		return nil, errors.New("an attribute of type N or NS does not contain a number; export the table again")
	}
	return append(to, number...), nil
}
