package clustertest

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// Each write is applied, and is repeated after other writes have displaced it from the key's request table.
func TestForgottenRetryIsNotReportedAsRefused(t *testing.T) {
	longtest.Heavy(t)
	const id = "0123456789abcdef0123456789abcdef"
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startWithLocks(env, 1)[0]
		putLock(m, "delete", "old")
		version := strconv.FormatUint(putLock(m, "swap", "old"), 10)
		for _, test := range []struct {
			key, method string
			condition   []string
			fields      string // the same write in a batch
			refusal     int
		}{
			{"swap", "PUT", []string{"If-Match", version}, `"op":"put","value":"","if_match":"` + version + `"`, 412},
			{"create", "PUT", []string{"If-None-Match", "*"}, `"op":"put","value":"","if_none_match":"*"`, 412},
			{"delete", "DELETE", nil, `"op":"delete"`, 404},
		} {
			path := lockBucketPath + "/keys/" + test.key
			write := func(status int, id string, header ...string) {
				t.Helper()
				header = append(header, "Content-Type", "text/plain", "X-Cartwheel-Request-Id", id)
				m.Want(status, test.method, path, "", append(header, test.condition...)...)
			}
			write(http.StatusNoContent, id)
			for i := range register.TableSize {
				m.Want(http.StatusPreconditionFailed, "DELETE", path, "", "If-Match", "999999999", "Idempotency-Key", strconv.Itoa(i))
			}
			write(http.StatusNoContent, id) // Refusals do not displace the write.
			for range register.TableSize {
				putLock(m, test.key, "newer")
			}
			if test.method == "DELETE" {
				m.Want(http.StatusNoContent, "DELETE", path, "")
			}
			write(http.StatusConflict, id)
			line := fmt.Sprintf(`{"key":%q,"request_id":%q,%s}`, test.key, id, test.fields)
			nodetest.WantContains(t, m.Want(http.StatusOK, "POST", lockBucketPath+"/batch", line, "Content-Type", "application/x-ndjson"), `"outcome":"unknown"`)
			time.Sleep(2 * time.Minute) // The time is simulated.
			write(http.StatusConflict, id, "X-Cartwheel-Attempt", "2")
			write(test.refusal, fmt.Sprintf("%032x", 1000), "X-Cartwheel-Attempt", "1")
		}
	})
}
