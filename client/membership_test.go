package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestMembershipChangeRequests(t *testing.T) {
	var request, responseBody string
	status := http.StatusOK
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", nodeCSP)
		body, _ := io.ReadAll(r.Body)
		request = r.Method + " " + r.URL.Path + " " + string(body)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, responseBody)
	}))
	defer srv.Close()
	c := NewForSockets(t, Config{Endpoints: []string{srv.URL}})

	responseBody = `{"open":true,"stage":"copying","left":3,"waiting":[{"name":"n4"}],"more":1}`
	if v, err := c.Change(t.Context()); err != nil || !v.Open || *v.Left != 3 || v.Waiting[0].Name != "n4" || string(v.Raw) != responseBody {
		t.Errorf("%+v %v", v, err)
	}
	if plan, err := c.PlanChange(t.Context(), MemberChange{Leave: []string{"n3"}}); err != nil || string(plan) != responseBody ||
		request != `POST /cluster/change {"leave":["n3"],"plan":true}` {
		t.Errorf("%s %v: %s", plan, err, request)
	}
	status = http.StatusAccepted
	if err := c.ChangeMembers(t.Context(), MemberChange{Weight: map[string]int{"n1": 2}}); err != nil || request != `POST /cluster/change {"weight":{"n1":2}}` {
		t.Errorf("%v: %s", err, request)
	}
	for want, do := range map[string]func() error{
		"POST /cluster/change/pause {}":                            func() error { return c.PauseCopying(t.Context()) },
		"POST /cluster/change/resume {}":                           func() error { return c.ResumeCopying(t.Context()) },
		`POST /cluster/change/throttle {"objects_per_second":500}`: func() error { return c.LimitCopying(t.Context(), 500) },
	} {
		if err := do(); err != nil || request != want {
			t.Errorf("%v: %s, want %s", err, request, want)
		}
	}
	status, responseBody = http.StatusConflict, `{"error":"no membership change is in progress"}`
	err := c.CancelChange(t.Context())
	if e, ok := errors.AsType[*StatusError](err); !ok || e.Status != 409 || e.Message != "no membership change is in progress" || request != "POST /cluster/change/cancel {}" {
		t.Errorf("%v: %s", err, request)
	}
}
