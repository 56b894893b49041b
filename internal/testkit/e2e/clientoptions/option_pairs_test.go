package clientoptions

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// goOptions returns a value for each field of optionTypes. All conditions are true of current.
func goOptions(current *client.Object) map[string]any {
	ignore := func(string) {}
	return map[string]any{
		// openClient handles these four. Session is a method.
		"Endpoints": nil, "TLS": nil, "Token": nil, "Session": nil,

		"HTTPClient": &http.Client{Transport: &http.Transport{}}, "Timeout": e2e.ShortTimeout, "Retries": -1,
		"Cooldown": time.Second, "GiveUpSilent": true, "HedgeAfter": time.Nanosecond, "RingAware": true,
		"AllowInsecureToken": true, "OnWarning": ignore, "OnLocalScan": ignore, "Warned": ignore,

		"Consistency": "quorum", "R": "all", "PR": "all", "W": "all", "PW": "all", "DW": "all", "RW": "all",
		"NodeConfirms": "1", "NotFoundOK": "false", "BasicQuorum": "true", "SloppyQuorum": "false", "ReadRepair": "before",

		"IfVersion": new(max(current.Version, 1)), "IfAbsent": true, "IfMatch": "*", "IfNoneMatch": "999999",
		"IfUnmodifiedSince": time.Now().Add(time.Hour),

		"VTag": current.ETag, "Resolve": client.ResolveSiblings,
		"Context": current.Context, "AddSibling": true, "ReturnBody": true,
		"RequestID": client.NewRequestID(), "IdempotencyKey": client.NewRequestID(), "FirstAttempt": true,
	}
}

// optionTypes has the options of each operation.
var optionTypes = map[string]any{
	"new": client.Config{}, "get": client.GetOptions{}, "put": client.PutOptions{}, "delete": client.DeleteOptions{},
}

// goRefusals lists the only errors that are allowed. A row applies to a case that has all of its
// words, which are options, an operation or a bucket type. A word may have alternatives, and "!" excludes all of them.
var goRefusals = []struct{ when, reason string }{
	{"HTTPClient TLS", "cannot be combined"},
	{"RequestID IdempotencyKey", "but not both"},
	{"IfVersion IfAbsent", "cannot be combined"},
	{"IfVersion|IfAbsent IfMatch|IfNoneMatch", "cannot be combined"},
	{"IfVersion|IfAbsent default", "requires a consistent bucket type"},
	{"IfMatch|IfNoneMatch|IfUnmodifiedSince default put|delete", "requires a consistent bucket type"},
	{"IfAbsent get|delete", "not found"},
	{"IfUnmodifiedSince consistent put|delete", "a date does not identify a version"},
	{"consistent get R|PR|NodeConfirms|NotFoundOK|BasicQuorum|SloppyQuorum|ReadRepair|Resolve", "no effect"},
	{"consistent get Consistency !IfVersion|IfAbsent", "no effect"},
	{"consistent put W|PW|DW|NodeConfirms|SloppyQuorum !AddSibling", "no effect"},
	{"consistent put R|PR|NotFoundOK|BasicQuorum|ReadRepair !AddSibling|Context", "no effect"},
	{"consistent put Resolve ReturnBody", "no effect"},
	{"consistent put|delete Consistency !AddSibling|IfVersion|IfAbsent|IfMatch|IfNoneMatch|IfUnmodifiedSince", "no effect"},
	{"consistent delete R|PR|W|PW|DW|RW|NodeConfirms|NotFoundOK|BasicQuorum|SloppyQuorum|ReadRepair", "no effect"},
}

func TestGoOptionTableIsComplete(t *testing.T) {
	table := goOptions(&client.Object{})
	for _, options := range optionTypes {
		for _, field := range reflect.VisibleFields(reflect.TypeOf(options)) {
			if _, ok := table[field.Name]; !ok && !field.Anonymous {
				t.Errorf("add %T.%s to goOptions", options, field.Name)
			}
		}
	}
}

// TestGoOptionPairs runs get, put and delete with every pair of options, for ordinary and for
// linearizable keys. A pair must have the right effect, or be refused for a reason that the test
// lists, and change nothing. test_option_pairs.py and option-pairs.test.js do the same.
func TestGoOptionPairs(t *testing.T) {
	t.Parallel()
	plain, secure := startOptionClusters(t)

	names := slices.Sorted(maps.Keys(goOptions(&client.Object{})))
	checkRow := func(t *testing.T, i int) {
		for _, second := range names[i+1:] {
			pair := optionPair{names[i], second}
			if pair.has("TLS") || pair.has("Token") {
				pair.check(t, secure)
			} else {
				pair.check(t, plain)
			}
		}
	}

	// The rows mostly wait for the nodes, so more of them run at once than t.Parallel would allow.
	var rows sync.WaitGroup
	slots := make(chan struct{}, 8)
	for i, name := range names {
		slots <- struct{}{}
		rows.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) { checkRow(t, i) })
		})
	}
	rows.Wait()
}

// optionCluster has the settings that a cluster needs, and a client that prepares and verifies keys.
type optionCluster struct {
	cfg     client.Config
	witness *client.Client
}

func startOptionClusters(t *testing.T) (plain, secure optionCluster) {
	settings := map[string]string{}
	for _, setting := range lab.StartPackageClusters(t) {
		name, value, _ := strings.Cut(setting, "=")
		settings[name] = value
	}

	token, err := os.ReadFile(settings["TEST_TOKEN_FILE"])
	must(t, err)
	ca, err := os.ReadFile(settings["TEST_CA_FILE"])
	must(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(ca)

	open := func(endpoints string, cfg client.Config) optionCluster {
		all := strings.Split(endpoints, ",")
		cfg.Endpoints = all[:1]
		witness, err := client.New(cfg)
		must(t, err)
		t.Cleanup(witness.Close)

		cfg.Endpoints = all
		return optionCluster{cfg, witness}
	}
	plain = open(settings["TEST_ENDPOINTS"], client.Config{})
	secure = open(settings["TEST_SECURE_ENDPOINT"], client.Config{TLS: trust, Token: strings.TrimSpace(string(token))})
	return plain, secure
}

type optionPair []string

func (p optionPair) has(name string) bool { return slices.Contains(p, name) }

// withOptions returns options with those fields set that the pair names.
func withOptions[T any](options T, pair optionPair, current *client.Object) T {
	table := goOptions(current)
	for _, name := range pair {
		field := reflect.ValueOf(&options).Elem().FieldByName(name)
		if field.IsValid() && table[name] != nil {
			field.Set(reflect.ValueOf(table[name]))
		}
	}
	return options
}

// check runs each operation on an ordinary and on a linearizable key.
func (p optionPair) check(t *testing.T, cluster optionCluster) {
	c, err := p.openClient(t, cluster.cfg)
	if err != nil {
		p.judge(t, err)
		return
	}
	defer c.Close()
	if p.has("Session") {
		c = c.Session().Client
	}

	for _, bucketType := range []string{"default", "consistent"} {
		for _, operation := range []string{"get", "put", "delete"} {
			key := client.Key{Type: bucketType, Bucket: "pairs", Key: fmt.Sprint(operation, p)}
			if p.appliesTo(operation) {
				p.judge(t, p.run(t, c, cluster.witness, operation, key), operation, bucketType)
			}
		}
	}
}

// appliesTo reports whether the client or the operation has each of the options.
func (p optionPair) appliesTo(operation string) bool {
	for _, name := range p {
		_, ofClient := reflect.TypeFor[client.Config]().FieldByName(name)
		_, ofOperation := reflect.TypeOf(optionTypes[operation]).FieldByName(name)
		if !ofClient && !ofOperation && name != "Session" {
			return false
		}
	}
	return true
}

func (p optionPair) openClient(t *testing.T, cfg client.Config) (*client.Client, error) {
	cfg = withOptions(cfg, p, &client.Object{})
	if !p.has("Endpoints") && !p.has("HedgeAfter") {
		cfg.Endpoints = cfg.Endpoints[:1]
	}
	if p.has("HTTPClient") && !p.has("TLS") {
		cfg.HTTPClient.Transport = &http.Transport{TLSClientConfig: cfg.TLS.Clone()}
		cfg.TLS = nil
		t.Cleanup(cfg.HTTPClient.CloseIdleConnections)
	}

	c, err := client.New(cfg)
	if err != nil || !cfg.RingAware {
		return c, err
	}

	// Without this wait, the requests would go to the endpoints.
	e2e.Eventually(t, e2e.ShortTimeout, "the client routes requests", func() error {
		for i := range 50 {
			if c.Coordinator(client.Key{Bucket: "pairs", Key: fmt.Sprint(i)}) == "" {
				return errors.New("a key has no usable owner")
			}
		}
		return nil
	})
	return c, nil
}

// run returns the error of one operation, and checks its effect. A refusal must change nothing.
func (p optionPair) run(t *testing.T, c, witness *client.Client, operation string, key client.Key) (err error) {
	ctx := t.Context()
	var allOwners client.Quorum
	if key.Type != "consistent" {
		allOwners = client.Quorum{PR: "all", PW: "all"}
	}

	current := &client.Object{}
	if !p.has("IfAbsent") {
		current, err = witness.Put(ctx, key, textValue("old"), client.PutOptions{Quorum: allOwners, ReturnBody: true})
		must(t, err)
	}

	var got *client.Object
	want := joinBodies(current)
	switch operation {
	case "get":
		got, err = c.Get(ctx, key, withOptions(client.GetOptions{}, p, current))
	case "put":
		_, err = c.Put(ctx, key, textValue("new"), withOptions(client.PutOptions{}, p, current))
		replaces := p.has("Context") || !p.has("AddSibling") || key.Type == "consistent"
		if replaces {
			want = ""
		}
		want = "new" + want
	case "delete":
		_, err = c.Delete(ctx, key, withOptions(client.DeleteOptions{}, p, current))
		want = ""
	}
	if err != nil {
		want = joinBodies(current)
	}

	if got == nil {
		var readErr error
		got, readErr = witness.Get(ctx, key, client.GetOptions{Quorum: allOwners})
		if !errors.Is(readErr, client.ErrNotFound) {
			must(t, readErr)
		}
	}
	if joinBodies(got) != want {
		t.Errorf("%s %s: the values are %q, want %q", key.Type, key.Key, joinBodies(got), want)
	}
	return err
}

func joinBodies(object *client.Object) string {
	if object == nil {
		return ""
	}

	var bodies []string
	for _, value := range object.Values {
		bodies = append(bodies, string(value.Body))
	}
	slices.Sort(bodies)
	return strings.Join(bodies, "")
}

// judge requires one of the reasons that goRefusals has for the case, or else success.
func (p optionPair) judge(t *testing.T, err error, circumstances ...string) {
	facts := slices.Concat(p, circumstances)
	isFalse := func(word string) bool {
		alternatives, isExcluded := strings.CutPrefix(word, "!")
		return slices.ContainsFunc(strings.Split(alternatives, "|"), facts.has) == isExcluded
	}

	var reasons []string
	for _, refusal := range goRefusals {
		if !slices.ContainsFunc(strings.Fields(refusal.when), isFalse) {
			reasons = append(reasons, refusal.reason)
		}
	}

	isGiven := func(reason string) bool { return strings.Contains(err.Error(), reason) }
	works := err == nil && len(reasons) == 0
	isRefused := err != nil && slices.ContainsFunc(reasons, isGiven)
	if !works && !isRefused {
		t.Errorf("%v: got %v, want the refusals %q", facts, err, reasons)
	}
}
