package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	properties "cartwheel/internal/data/props"
)

// PropertiesForm is the form of the properties that ParseProperties reads.
const PropertiesForm = `{"props":{"n_val":3, ...}}`

// ParseProperties parses properties in the JSON format of the HTTP API. Each value is a
// json.RawMessage, so that numbers keep all their digits.
func ParseProperties(text string) (map[string]any, error) {
	var body map[string]map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &body); err != nil || len(body) != 1 || body["props"] == nil {
		return nil, fmt.Errorf("the properties %.60q are not of the form '%s'", text, PropertiesForm)
	}
	props := make(map[string]any, len(body["props"]))
	for name, value := range body["props"] {
		props[name] = value
	}
	return props, nil
}

// ParseAssignments parses arguments of the form NAME=VALUE into properties. A value that is valid
// JSON becomes a json.RawMessage, and any other value becomes a string.
func ParseAssignments(args []string) (map[string]any, error) {
	props := make(map[string]any, len(args))
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not of the form NAME=VALUE, such as allow_mult=false", arg)
		}
		if _, twice := props[name]; twice {
			quoted := strconv.Quote(name)
			return nil, fmt.Errorf("%s is given twice", quoted[1:len(quoted)-1]) // quoted to escape control characters
		}
		if props[name] = value; json.Valid([]byte(value)) {
			props[name] = json.RawMessage(value)
		}
	}
	return props, nil
}

// UnknownProperties returns the sorted names that are in props but not in known.
func UnknownProperties(props, known map[string]any) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(props)), func(name string) bool {
		_, ok := known[name]
		return ok
	})
}

// SuggestProperty returns advice for an unknown property name: a similar known property, or how to
// list the properties.
func SuggestProperty(name string, known map[string]any) string {
	near := properties.SuggestProperty(name)
	if _, exists := known[near]; !exists { // Some properties exist only in some bucket types.
		near = closestName(slices.Sorted(maps.Keys(known)), strings.ReplaceAll(name, "-", "_"))
	}
	if near != "" {
		return fmt.Sprintf("did you mean %s?", near)
	}
	return `run "cartwheel props BUCKET" to list the properties`
}
