package datacmd_test

import (
	"io"
	"net/http"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestQueryAndIndexCommands(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		switch r.URL.Path {
		case "/buckets/b/index/n_int/-5/-1", "/buckets/b/keys":
			_, _ = io.WriteString(w, `{"objects":[{"term":"-2","key":"k%1B","status":200,"context":"c","value":"a\nb"}]}`)
		case "/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"n_int":{"from":"/n","state":"building","done":0.4}}}`)
		case "/buckets/b/index/n_int/1/1":
			http.Error(w, "index n_int is being built: 40%", http.StatusServiceUnavailable)
		default:
			return false
		}
		return true
	}
	clitest.Run(t, "", "query", "b", "n_int", "-5", "-1", "--values", "--terms").Expect(t, "a negative range", 0, "-2\tk\\x1b\ta\\nb\n")
	clitest.Run(t, "", "keys", "b", "--values", "--json").Expect(t, "a list with values", 0,
		"{\"objects\": [\n  "+`{"key":"k\u001b","context":"c","values":[{"vtag":"","content_type":"","deleted":false,"value":"a\nb"}]}`+"\n]}\n")
	clitest.Run(t, "", "query", "b", "n_int", "1").Expect(t, "a query during a build", exit.Quorum, "", "is being built: 40%")
	clitest.Run(t, "", "query", "b", "n_int", "1", "").Expect(t, "an empty bound", exit.Usage, "", "TO must not be empty")
	clitest.Run(t, "", "index", "list", "b").Expect(t, "the indexes", 0, "NAME   POINTERS  STATE\nn_int  /n        building, 40%\n")
}
