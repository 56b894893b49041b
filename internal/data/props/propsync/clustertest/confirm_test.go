package clustertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// newClient returns a client that sends its requests to the given nodes.
func newClient(t *testing.T, env *nodetest.Env, nodes ...*nodetest.Node) *client.Client {
	var endpoints []string
	for _, m := range nodes {
		endpoints = append(endpoints, "http://"+m.Config.HTTP)
	}

	c, err := client.New(client.Config{Endpoints: endpoints, HTTPClient: env.HTTP})
	nodetest.Must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestChangeIsUnconfirmedWhileOtherMembersCanWriteWithoutIt(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5, nodetest.TwoPartitions)
		large, small := nodes[0], nodes[4]
		large.SetProps(204, "b", `{"ttl":10}`)
		large.SetType(204, "t", `{}`)
		env.CutApart(nodes[:3], nodes[3:])

		changes := []struct{ method, path, body string }{
			{"PUT", "/v1/buckets/b/props", `{"ttl":0}`},
			{"PUT", "/v1/buckets/b/props", `{"indexes":{"a_bin":"/a"}}`},
			{"PUT", "/v1/types/t/props", `{"max_value_bytes":5}`},
			{"PUT", "/v1/types/counters/props", `{"r":1}`},
			{"DELETE", "/v1/buckets/other/props", ""},
		}
		for _, c := range changes {
			for range 2 { // A repeat changes nothing on this node, but is as unconfirmed as the first attempt.
				nodetest.WantContains(t, large.Want(503, c.method, c.path, c.body), `"code":"change_unconfirmed"`)
			}
		}
		if ttl := nodes[1].BucketProp("b", "ttl"); ttl != 0.0 {
			t.Errorf("the larger side has ttl=%v, want the saved change", ttl)
		}

		err := newClient(t, env, large, small).SetProperties(t.Context(), client.Bucket{Name: "b"}, map[string]any{"ttl": 0})
		if !errors.Is(err, client.ErrChangeUnconfirmed) {
			t.Errorf("the client returned %v", err)
		}

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		for _, c := range changes {
			large.Want(204, c.method, c.path, c.body)
		}
		small.Put("k", "v")
		if ttl := small.BucketProp("b", "ttl"); ttl != 0.0 {
			t.Errorf("the smaller side has ttl=%v after the change was confirmed", ttl)
		}
	})
}

func TestNodeWithoutAMajoritySavesNoChange(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		lone := nodes[2]
		lone.SetProps(204, "b", `{"ttl":10}`)
		isolateLast(env, nodes)
		before := lone.Props.Digest()

		lone.SetProps(503, "b", `{"ttl":0}`)
		lone.SetType(503, "t", `{}`)
		lone.SetType(503, "sets", `{}`)
		lone.Want(503, "DELETE", "/v1/buckets/b/props", "")
		lone.Want(503, "POST", "/v1/buckets/b/changes?follow=false", "")
		err := newClient(t, env, lone).ResetProperties(t.Context(), client.Bucket{Name: "b"})
		if !errors.Is(err, client.ErrNotReady) || errors.Is(err, client.ErrChangeUnconfirmed) {
			t.Errorf("the client returned %v", err)
		}
		if lone.Props.Digest() != before {
			t.Error("the isolated node has saved a change")
		}
	})
}

func TestOneMissingMemberMattersOnlyIfItCanWriteAlone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		m := nodes[0]
		m.SetProps(204, "single", `{"n_val":1}`)
		m.SetProps(204, "fast", `{"w":1}`)
		m.SetType(204, "t", `{}`)
		m.Want(204, "PUT", "/v1/types/t/buckets/fast/props", `{"w":1}`)
		isolateLast(env, nodes)

		m.SetProps(204, "b", `{"ttl":5}`)
		m.SetProps(204, "b", `{"w":1}`) // The missing member still needs a second node.
		nodetest.WantContains(t, m.SetProps(503, "single", `{"ttl":5}`), "old properties: n3")
		m.SetProps(503, "fast", `{"ttl":5,"w":2}`)
		m.SetType(503, "t", `{"ttl":5}`)
	})
}

func TestMemberThatCannotSaveAChangeDoesNotConfirmIt(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[0].SetProps(204, "b", `{"w":1}`)
		repair := nodes[1].FailSyncs("*props*")

		for range 2 {
			nodetest.WantContains(t, nodes[0].SetProps(503, "b", `{"changes":"1h"}`), "properties: n2;")
		}
		repair()
		nodes[0].SetProps(204, "b", `{"changes":"1h"}`)
	})
}

// The isolated member keeps w=1, whatever the other members have saved in an earlier attempt.
func TestRepeatedChangeOfASmallWriteQuorumIsNotConfirmed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[0].SetProps(204, "raised", `{"w":1}`)
		nodes[0].SetProps(204, "reset", `{"w":1}`)
		nodes[0].SetType(204, "t", `{}`)
		nodes[0].Want(204, "PUT", "/v1/types/t/buckets/fast/props", `{"w":1}`)
		isolateLast(env, nodes)

		changes := []struct{ method, path, body string }{
			{"PUT", "/v1/buckets/raised/props", `{"ttl":5,"w":2}`},
			{"DELETE", "/v1/buckets/reset/props", ""},
			{"PUT", "/v1/types/t/props", `{"ttl":5,"pw":2}`},
		}
		for _, c := range changes {
			for _, m := range []*nodetest.Node{nodes[0], nodes[0], nodes[1]} {
				nodetest.WantContains(t, m.Want(503, c.method, c.path, c.body), "n3")
			}
		}

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		for _, c := range changes {
			nodes[0].Want(204, c.method, c.path, c.body)
		}
	})
}

// The third member stays connected to the second one, so it does not fetch the properties as after an outage.
func TestConfirmedChangeIsInForceBehindOneCutLink(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		env.Net.Cut(nodes[0].Host(), nodes[2].Host())
		env.Net.Cut(nodes[2].Host(), nodes[0].Host())
		time.Sleep(time.Minute)

		for ttl := range 20 {
			nodes[0].SetProps(204, "b", fmt.Sprintf(`{"ttl":%d}`, 100+ttl))
			if got := nodes[2].BucketProp("b", "ttl"); got != float64(100+ttl) {
				t.Fatalf("the third member has ttl=%v after the change to %d", got, 100+ttl)
			}
		}
	})
}

func TestChangeWaitsOnlyForAMemberThatSeemsToBeUp(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		change := func(ttl int, limit time.Duration) {
			t.Helper()
			start := time.Now()
			nodes[0].SetProps(204, "b", fmt.Sprintf(`{"ttl":%d}`, ttl))
			if took := time.Since(start); took > limit {
				t.Errorf("the change took %v", took)
			}
		}
		change(1, 10*time.Millisecond)

		repair := nodes[2].FailSyncs("*props*")
		nodetest.WantContains(t, nodes[0].SetProps(503, "b", `{"ttl":2}`), "the member n3 counts as up")
		repair()

		nodes[2].Stop()
		env.AwaitDown(nodes[:2], nodes[2])
		change(3, 10*time.Millisecond)
	})
}
