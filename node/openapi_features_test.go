package node

import (
	"maps"
	"os"
	"slices"
	"testing"

	"cartwheel/internal/server/web"
)

// The tests of package httpapi know only the built-in routes, and skip the paths that openapi.yaml
// marks with x-feature. This test compares the marked paths with the routes of the installed features.
//
//test:heavy
func TestOpenAPIHasEveryRouteOfAFeature(t *testing.T) {
	text, err := os.ReadFile("../httpapi/openapi.yaml")
	must(t, err)
	described := map[string][]string{}
	for path, item := range newSpecChecker(t, string(text)).doc.Paths.Map() {
		if item.Extensions["x-feature"] == true {
			described[path] = slices.Sorted(maps.Keys(item.Operations()))
		}
	}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n, err := New(env.config("n1", 1, 1))
		must(t, err)
		defer func() { must(t, n.Close()) }()
		router := web.NewRouter(web.Config{})
		for _, group := range n.features.routes {
			group.RegisterRoutes(router)
		}
		for path, routes := range router.Routes() {
			if served := slices.Sorted(maps.Keys(routes)); !slices.Equal(served, described[path]) {
				t.Errorf(`httpapi/openapi.yaml must describe %s with "x-feature: true" and the methods %v`, path, served)
			}
			delete(described, path)
		}
		for path := range described {
			t.Errorf("httpapi/openapi.yaml marks %s with x-feature, but no installed feature serves that path", path)
		}
	})
}
