package repocheck_test

import (
	"testing"

	"cartwheel/internal/devtools/repocheck"
)

const timeUsers = `package vclock
func (o Object) Lives(now time.Time) bool { return o.At(now).exists }
func (o Object) At(now time.Time) Object  { return o.without(now.UnixMilli()) }
func Await(deadline time.Time)            { time.Sleep(time.Until(deadline)) }
`

func TestWallTime(t *testing.T) {
	for body, problem := range map[string]string{
		"deadline := time.Now().Add(d); Await(deadline)":            "",
		"if time.Now().Before(deadline) { start = time.Now() }":     "",
		"o.Lives(clock.Now())":                                      "",
		"o.Lives(time.Now())":                                       "passes the machine's time to Lives",
		"a, now := 1, time.Now(); later := now.Add(d); o.At(later)": "passes the machine's time to At",
		"expiry = time.Now().Add(ttl).UnixMilli()":                  "calls UnixMilli",
		"age = time.Since(s.Time.Wall())":                           "compares a stored time",
		"late = time.Now().After(time.UnixMilli(s.Expiry))":         "compares a stored time",
		"late = s.Time.Wall().Before(time.Now())":                   "compares a stored time",
		"check(h, time.Now)":                                        "passes on the function",
		"r = Replica{Now: time.Now()}":                              "in the field Now",
	} {
		t.Run(body, func(t *testing.T) {
			source := "package a\nfunc f() {\n" + body + "\n}"
			tree := loadTree(t, map[string]string{"vclock/a.go": timeUsers, "quorum/a.go": source, "quorum/a_test.go": source, "client/a.go": source})

			if got := repocheck.CheckWallTime(tree); problem == "" {
				expectProblems(t, got)
			} else {
				expectProblems(t, got, []string{"quorum/a.go:3", problem})
			}
		})
	}
}
