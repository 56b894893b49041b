package clustertest

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

func TestCostlyRegexIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(3)[0]
		m.SetProps(http.StatusNoContent, "b", `{"indexes":{"word_bin":"/word"}}`)
		m.Put("long", `{"word":"`+strings.Repeat("c", 100_000)+`"}`)
		m.Put("short", `{"word":"ab"}`)
		m.Put(strings.Repeat("c", 4000), `{}`)

		query := func(path, pattern string) string {
			return "/buckets/b/index/" + path + "?term_regex=" + url.QueryEscape(pattern)
		}
		const large = `(?:defghijk){1000}|b`
		m.WantKeys(query("word_bin/a/z", "b"), "short")
		m.WantKeys(query("word_bin/a/b", large), "short")
		m.WantKeys(query("word_bin/a/z", "^(?:a|"+large+")"), "short")

		for _, path := range []string{"word_bin/a/z", "$key/a/z", "$bucket/b"} {
			nodetest.WantContains(t, m.Want(http.StatusBadRequest, "GET", query(path, large), ""), "may read only 1249 bytes of a term")
			wide := "(?i)[" + strings.Repeat("B-\U0001e942", 168) + "]"
			nodetest.WantContains(t, m.Want(http.StatusBadRequest, "GET", query(path, wide), ""), "limit of 300,000 characters")
		}
	})
}
