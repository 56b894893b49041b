// Package apidoc derives the OpenAPI document of the paths below /v1 from that of the Riak-compatible API. The differences
// that follow a rule are in this file, and the others are in v1.yaml.
package apidoc

import (
	_ "embed"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"cartwheel/internal/server/web"
)

//go:embed v1.yaml
var v1Patch []byte

// object is a YAML mapping.
type object = map[string]any

var renameHeaders = strings.NewReplacer("X-Riak-Vclock", "X-Cartwheel-Context", "X-Riak-", "X-Cartwheel-")

// V1 returns the document, given the released document and the routes by path and method.
func V1(released []byte, routes map[string]map[string]web.Route) ([]byte, error) {
	var doc, patch object
	err := errors.Join(yaml.Unmarshal([]byte(renameHeaders.Replace(string(released))), &doc), yaml.Unmarshal(v1Patch, &patch))
	if err != nil {
		return nil, err
	}
	merge(doc, patch)
	components, paths := child(doc, "components"), object{}
	for name := range child(doc, "paths") {
		item := child(child(doc, "paths"), name)
		paths[path.Join(web.V1Prefix, name)] = item
		for method, route := range routes[name] {
			if operation := child(item, strings.ToLower(method)); operation != nil {
				convertParameters(components, operation, route.V1Query().Names)
				convertResponses(components, child(operation, "responses"), route.Op.Writes)
			}
		}
	}
	doc["paths"] = paths
	return encode(doc)
}

// encode returns the document as YAML. It starts with the introduction and the paths, which
// alphabetical order would put after thousands of lines of components.
func encode(doc object) ([]byte, error) {
	ordered := struct {
		OpenAPI, Info, Paths any
		Others               object `yaml:",inline"`
	}{doc["openapi"], doc["info"], doc["paths"], maps.Clone(doc)}
	for _, name := range []string{"openapi", "info", "paths"} {
		delete(ordered.Others, name)
	}

	return yaml.Dump(ordered, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
}

// merge applies a merge patch (RFC 7386), in which null removes a member.
func merge(target, patch object) {
	for name, value := range patch {
		switch {
		case value == nil:
			delete(target, name)
		case child(target, name) != nil && child(patch, name) != nil:
			merge(child(target, name), child(patch, name))
		default:
			target[name] = value
		}
	}
}

// child returns the named member, or nil unless it is a mapping.
func child(parent object, name string) object {
	member, _ := parent[name].(object)
	return member
}

func reference(kind, name string) object { return object{"$ref": "#/components/" + kind + "/" + name} }

// resolve returns the component to which item refers, or item itself if it is no reference.
func resolve(components object, item any) object {
	o, _ := item.(object)
	if ref, ok := o["$ref"].(string); ok {
		return child(child(components, path.Base(path.Dir(ref))), path.Base(ref))
	}
	return o
}

// convertParameters removes the query parameters that the route does not accept, and adds the shared ones that the operation lacks.
func convertParameters(components, operation object, accepted []string) {
	given, _ := operation["parameters"].([]any)
	var kept []any
	described := map[string]bool{}
	for _, p := range given {
		parameter := resolve(components, p)
		if name, _ := parameter["name"].(string); parameter["in"] == "header" || slices.Contains(accepted, name) {
			kept, described[name] = append(kept, p), true
		}
	}
	for _, name := range accepted {
		if !described[name] && child(child(components, "parameters"), name) != nil {
			kept = append(kept, reference("parameters", name))
		}
	}
	if child(operation, "responses")["206"] != nil {
		kept = append(kept, reference("parameters", "range"), reference("parameters", "ifRange"))
	}
	operation["parameters"] = kept
}

// convertResponses replaces the responses for siblings, and gives all errors one schema.
func convertResponses(components, responses object, writes bool) {
	if responses["300"] != nil && !writes {
		responses["409"] = reference("responses", "Siblings")
		delete(responses, "406")
	}
	delete(responses, "300")
	if responses["400"] == nil {
		responses["400"] = reference("responses", "Error")
	}
	for status, response := range responses {
		if status >= "400" || status == "301" {
			resolve(components, response)["content"] = object{"application/json": object{"schema": reference("schemas", "Error")}}
		}
	}
}
